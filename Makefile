# Every target below works from a fresh clone: the environment is made on first use, in .venv, from
# requirements-dev.lock, and made anew when that file or pyproject.toml changes. Nothing needs root.
# `make demo` has a smaller environment of its own.

SHELL := /bin/bash
.SHELLFLAGS := -euo pipefail -c
.DEFAULT_GOAL := help
.DELETE_ON_ERROR:
MAKEFLAGS += --no-print-directory

# Tests and benchmarks start a process a second; each would compile every module anew.
unexport PYTHONDONTWRITEBYTECODE

VENV := .venv
PY := $(VENV)/bin/python
READY := $(VENV)/.installed
PIP_MODULE := python -m pip --disable-pip-version-check --no-input
PIP := $(VENV)/bin/$(PIP_MODULE)
# Put before a command that can be silent for minutes on a busy machine.
PROGRESS := SECONDS=0; while sleep 5 >/dev/null 2>&1 && kill -0 $$$$ 2>/dev/null; do \
  echo "  still running after $$SECONDS s"; done & disown; trap "kill $$!" EXIT;
# Interpreters to try, first one that runs and is new enough wins. Override: make test PYTHON=/path
PYTHON ?= python3.11 python3.12 python3.13 python3.14 python3
UV := uv==0.13.9
COMPILE := $(VENV)/bin/uv pip compile --quiet --universal --python-version 3.11 \
  --generate-hashes --no-emit-index-url --no-emit-find-links --no-annotate \
  --custom-compile-command 'make lock' $(if $(UPGRADE),--upgrade)

PARALLEL := --numprocesses auto --dist loadfile
# The long tests of these paths protect the guarantee, so each change has to pass them.
GUARANTEE := tests/system/integration tests/system/simulation tests/gate/ext_authz tests/gate/workers \
  tests/gate/test_run.py tests/gate/test_control_plane.py tests/authority/test_run.py \
  tests/campaigns/late tests/campaigns/upgrade/test_stored_data.py
# These have targets of their own, and `make campaigns` leaves them out.
NAMED_SUITES := $(GUARANTEE) $(addprefix tests/campaigns/,walkthroughs kubernetes image)
# Runs the long tests of some paths: most of them side by side, and then those with a short lease
# one by one. A path in TESTS may have only one of these kinds; pytest then has the status 5.
MAY_FIND_NONE := $(if $(TESTS),|| [ $$? = 5 ])
long_tests = status=0; \
  $(PY) -m pytest $(PARALLEL) -m 'campaign and not short_lease' $(1) $(MAY_FIND_NONE) || status=1; \
  $(PY) -m pytest -m short_lease $(1) $(MAY_FIND_NONE) || status=1; \
  exit $$status
DEMO := build/demo-env

COMPILED := build/compiled
# What goes into a wheel, and what the source distribution has besides.
WHEEL_SOURCES := sidecar policies deploy docs benchmarks pyproject.toml README.md LICENSE .gitignore
OTHER_SOURCES := tests tools .ci .github Makefile Dockerfile .dockerignore $(wildcard *.md *.lock)
# Finds the files and folders with a marker, so that pytest need not import the others.
marked = -m $(1) $$(grep -rlF --include='*.py' pytest.mark.$(1) tests | sed 's,/conftest.py,,' | sort)

.PHONY: help demo test guarantee changed time-limits walkthroughs campaigns compiled test-compiled check lint types layers format coverage simulate \
  simulate-long decade model late chaos peers drills evidence mutants interop expressions fuzz fuzz-differential docs site policies bench \
  clients first-minute kubernetes plain image breakages latency instructions dist lock programs venv clean FORCE

help: ## list the usual targets; ALL=1 adds single suites and checks
	@awk -F ':.*## ' '/^[a-z-]+:.* ##$(if $(ALL),+) / { printf "  make %-18s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)

demo: $(DEMO)/.installed ## peers, authority, sidecar and upstream on this machine; see the gate work (ARGS=...)
	@$(DEMO)/bin/epochgate demo $(ARGS)

# tests/conftest.py says how many files run at the same time.
test: $(READY) ## run the tests (ARGS="tests/core -k lease")
	@$(PY) -m pytest $(or $(ARGS),$(PARALLEL) -m 'not campaign and not short_lease' --ignore=tests/campaigns --ignore=tests/system/integration)

check: $(READY) ## what each change has to pass: lint, layers, types, test and guarantee
	@$(PY) -m tools.suites check

changed: $(READY) ## run the long suites for the paths that you have changed (SINCE=COMMIT, ARGS=--list)
	@$(PY) -m tools.suites changed $(if $(SINCE),--since '$(SINCE)') $(ARGS)

guarantee: $(READY) ### run real sidecars, the simulation's fixed seeds, late writes, and the stored data of all releases
	@$(call long_tests,$(GUARANTEE))

# These tests do not depend on each other, and one file has most of them, so each worker takes the next test.
walkthroughs: $(READY) ### run the commands that people type, against whole fleets and fresh installations
	@$(if $(ARGS),$(PY) -m pytest $(ARGS),$(call long_tests,--dist loadgroup tests/campaigns/walkthroughs))

kubernetes: $(READY) ### install the chart in a real cluster, and run its pods (needs root, cgroup v1, `make programs`)
	@$(PY) -m pytest $(or $(ARGS),tests/campaigns/kubernetes)

plain: $(READY) ### make deploy/plain from the chart (needs `make programs`)
	@$(PY) -m tests.campaigns.kubernetes.chart.plain

image: $(READY) ### build the container image with Docker, and run each role in it (needs root, debootstrap, `make programs`)
	@$(PY) -m pytest $(or $(ARGS),tests/campaigns/image)

first-minute: $(READY) ### install, then `epochgate up` in front of llama.cpp, MLServer and MCP (ARGS="--python python3.15")
	@$(PY) -m tests.campaigns.walkthroughs.first_minute $(ARGS)

clients: $(READY) ### run real SDKs, servers and proxies with a real gate (needs go, java, node, chromium; ARGS=NAME)
	@$(PY) -m tests.system.clients $(ARGS)

campaigns: $(READY) ## run the other long tests: fleets under faults, damaged logs, upgrades, conformance (TESTS=FOLDER)
	@$(if $(ARGS),$(PY) -m pytest $(ARGS),$(call long_tests,$(or $(TESTS),tests) $(addprefix --ignore=,$(NAMED_SUITES))))

lint: $(READY) ### ruff: rules and formatting
	@$(PY) -m ruff check .
	@$(PY) -m ruff format --check .

types: $(READY) ### mypy --strict
	@$(PY) -m mypy

layers: $(READY) ### import-linter: arrows point down only
	@$(VENV)/bin/lint-imports

format: $(READY) ## fix what ruff can fix, then format
	@$(PY) -m ruff check --fix-only .
	@$(PY) -m ruff format .

compiled: $(COMPILED)/.built ### build with the hot path compiled, and its tests beside it (needs a C compiler)

test-compiled: $(COMPILED)/.built ### run the tests of the data plane against that build
	@cd $(COMPILED) && $(CURDIR)/$(PY) -m pytest $(or $(ARGS),$(PARALLEL) $(call marked,compiled))

coverage: $(READY) ### run the tests and report the lines and branches they miss
	@rm -f .coverage .coverage.*
	@$(PY) -m coverage run -m pytest $(ARGS)
	@$(PY) -m coverage combine --quiet
	@$(PY) -m coverage report

simulate: $(READY) ### run the protocol in simulation; SEED=n replays one seed (OPTIONS="calm liars=2")
	@$(PY) -m tests.system.simulation $(SEED) $(OPTIONS)

simulate-long: $(READY) ### the same, many times, on all cores (COUNT=20000 OPTIONS="peers=5")
	@$(PY) -m tests.system.simulation --count $(or $(COUNT),20000) --jobs 0 $(OPTIONS)

decade: $(READY) ### run a domain for ten years with a clock that skips; what grows (ARGS="--years 2 --drills 1")
	@$(PY) -m tests.campaigns.decade $(ARGS)

model: $(READY) ### visit every state of the protocol's models (needs spin; NAME=lease or NAME=lease/pause)
	@$(PY) -m tests.campaigns.model $(NAME) $(ARGS)

late: $(READY) ### stop sidecars over and over; what becomes of late writes (ARGS="--stops 5000")
	@$(PY) -m tests.campaigns.late $(ARGS)

chaos: $(READY) ### real peers, authorities and sidecars under faults; the history is checked (ARGS="--runs 1 --seed 7")
	@$(PY) -m tests.campaigns.chaos $(ARGS)

evidence: $(READY) ### damage, kill and starve the audit log; what is lost or missed (ARGS="tamper --every 7")
	@$(PY) -m tests.campaigns.evidence $(ARGS)

peers: $(READY) ### one of three peers fails in every way, under steady requests (ARGS="--way silent --tls")
	@$(PY) -m tests.campaigns.peers $(ARGS)

drills: $(READY) ### cause each incident in a real fleet under load, and end it as its runbook says (ARGS=NAME)
	@$(PY) -m tests.system.drills $(ARGS)

mutants: $(READY) ### remove a module's conditions one by one; which tests notice (ARGS="sidecar/core/lease/quorum.py")
	@$(PY) -m tools.mutants $(ARGS)

breakages: $(READY) ### break copies of the product; the conformance checks must notice (ARGS=--subtle)
	@$(PY) -m tests.campaigns.conformance.breakages $(ARGS)

interop: $(READY) ### let foreign implementations read what the audit log wrote (needs go, builds them)
	@$(PY) -m tests.campaigns.evidence interop $(ARGS)

expressions: $(READY) ### compare our expressions with CEL on random ones (COUNT=20000)
	@$(PY) -m tests.system.expressions $(or $(COUNT),20000)

fuzz: $(VENV)/.fuzzer ## fuzz the decoders, guided by coverage (TARGET=request SECONDS=60 KEEP=1)
	@$(PY) -m tests.system.fuzz --seconds $(or $(SECONDS),60) $(if $(KEEP),--keep) $(TARGET)

fuzz-differential: $(READY) ### mutated requests through the proxy, read by other servers (SECONDS=60 SEED=1)
	@$(PY) -m tests.system.fuzz.differential --seconds $(or $(SECONDS),60) $(if $(SEED),--seed $(SEED))

docs: $(READY) ## make the reference pages, runbooks and dashboards from the code
	@$(PY) -m tools.reference

site: build/site-env/.installed ## build the manual as a searchable web site in build/site
	@build/site-env/bin/python -m tools.site_pages build/site-source
	@cd build/site-source && ../site-env/bin/zensical build --clean --strict
	@rm -rf build/site && mv build/site-source/site build/site
	@echo "To read it, run this and open http://127.0.0.1:8080: python3 -m http.server 8080 -b 127.0.0.1 -d build/site"

policies: $(READY) ### compile the expressions of policies/ into the package, after you changed one
	@$(PY) -m tools.precompile

latency: $(READY) ### compare the latency of the gate with that of the merge base (ARGS="--base COMMIT")
	@$(PY) -m benchmarks.latency $(ARGS)

time-limits: $(READY) ### check the limits on CPU time and on delays; run it on an idle machine
	@$(PY) -m pytest benchmarks/test_time_limits.py $(ARGS)

instructions: $(READY) ### fail if a request takes 3 % more instructions than at the merge base (needs valgrind; ARGS=COMMIT)
	@$(PY) -m benchmarks.instructions --guard $(ARGS)

bench: $(COMPILED)/.built ## run one benchmark: NAME=decide
	@$(PY) -m benchmarks $(NAME)

dist: dist/SHA256SUMS ## build the files of a release in dist/ (needs Linux, a C compiler and Helm)
	@ls -1sh dist/*

# Keeps the versions already pinned, unless UPGRADE=1. uv resolves for all platforms at once and is
# needed for nothing else, hence not in the lock.
lock: $(READY) ## pin the dependencies with hashes (UPGRADE=1 for the newest)
	@$(PROGRESS) $(PIP) install --quiet '$(UV)'
	@$(COMPILE) pyproject.toml --extra extauthz --output-file requirements.lock
	@$(COMPILE) pyproject.toml --extra demo --group dev --output-file requirements-dev.lock
	@$(COMPILE) pyproject.toml --group build --constraint requirements-dev.lock --output-file requirements-build.lock
	@$(COMPILE) pyproject.toml --extra demo --group editable --constraint requirements-dev.lock --output-file requirements-demo.lock
	@$(COMPILE) --group fuzz --output-file requirements-fuzz.lock
	@$(COMPILE) --group site --output-file requirements-site.lock
	@$(COMPILE) --group dist --output-file requirements-dist.lock
	@grep -c '==' requirements*.lock

programs: $(READY) ## install Kubernetes, Helm, proxies and image tools for the tests (needs micromamba)
	@$(PROGRESS) $(PY) -m tests.support.programs

venv: $(READY) ### make the environment and nothing else

clean: ## remove the environment, caches and build results
	@rm -rf $(VENV) build dist htmlcov .coverage .coverage.* .hypothesis .mypy_cache .pytest_cache \
	  .ruff_cache .import_linter_cache
	@find . -name __pycache__ -type d -prune -exec rm -rf {} +
	@find sidecar -name '*.so' -delete
	@rm -f *__mypyc.*.so

# Two steps, so that an edit of pyproject.toml does not check every wheel again.
$(VENV)/.locked: requirements-dev.lock
$(DEMO)/.locked: requirements-demo.lock
$(VENV)/.locked $(DEMO)/.locked:
	@for python in $(PYTHON); do \
	  if "$$python" -c 'import sys, ensurepip, venv; sys.exit(sys.version_info < (3, 11))' \
	    >/dev/null 2>&1; then found="$$python"; break; fi; \
	done; \
	if [ -z "$${found:-}" ]; then \
	  echo "make: no usable Python found (tried: $(PYTHON))." >&2; \
	  echo "Epochgate needs Python 3.11 or newer with the venv and ensurepip modules." >&2; \
	  echo "Install it (Debian, Ubuntu: python3 and python3-venv) or name one:" >&2; \
	  echo "  make $(or $(MAKECMDGOALS),test) PYTHON=/path/to/python3.11" >&2; \
	  exit 1; \
	fi; \
	echo "making $(@D) with $$found ($$("$$found" -c 'import platform; print(platform.python_version())'))"; \
	$(PROGRESS) "$$found" -m venv --clear $(@D)
	@echo "installing the $$(grep -c '==' $^) packages of $^, hashes checked; this happens once"
	@$(PROGRESS) $(@D)/bin/$(PIP_MODULE) install --quiet --require-hashes -r $^
	@touch $@

$(VENV)/.fuzzer: requirements-fuzz.lock $(READY)
	@echo "installing the packages of requirements-fuzz.lock, hashes checked"
	@$(PROGRESS) $(PIP) install --quiet --require-hashes -r requirements-fuzz.lock
	@touch $@

build/site-env/.installed: requirements-site.lock | $(READY)
	@echo "installing the packages of $< into $(@D), hashes checked"
	@$(PY) -m venv --clear $(@D)
	@$(PROGRESS) $(@D)/bin/pip --disable-pip-version-check --no-input install --quiet --require-hashes -r $<
	@touch $@

# The tools of `make dist`, and the packages that its bill of materials describes.
build/dist-env/.installed: requirements-dist.lock
build/runtime-env/.installed: requirements.lock
build/dist-env/.installed build/runtime-env/.installed: | $(READY)
	@echo "installing the packages of $^ into $(@D), hashes checked"
	@$(PY) -m venv --clear --without-pip $(@D)
	@$(PROGRESS) $(PIP) --python $(@D)/bin/python install --quiet --no-compile --require-hashes -r $^
	@touch $@

# These lists change only if a file is changed, added or removed. Dates would not show the last.
build/wheel.sums: SOURCES := $(WHEEL_SOURCES)
build/other.sums: SOURCES := $(OTHER_SOURCES)
build/wheel.sums build/other.sums: FORCE
	@mkdir -p build
	@sums=$$(find $(SOURCES) -name __pycache__ -prune -o -type f -exec cksum {} + | LC_ALL=C sort); \
	[ -f $@ ] && [ "$$sums" = "$$(<$@)" ] || echo "$$sums" >$@

# From a copy, because the build leaves its libraries beside the sources, where they would be taken
# for them.
build/wheel/.built: build/wheel.sums $(VENV)/.locked | $(READY)
	@echo "compiling the hot path"
	@rm -rf build/wheel build/source
	@mkdir -p build/source
	@cp -r $(WHEEL_SOURCES) build/source
	@$(PROGRESS) HATCH_BUILD_HOOK_ENABLE_MYPYC=true $(PIP) wheel --quiet --no-deps --no-build-isolation \
	  --wheel-dir build/wheel build/source
	@touch $@

# The wheel is unpacked, not installed: an editable install would be found first.
$(COMPILED)/.built: build/wheel/.built build/other.sums
	@rm -rf $(COMPILED)
	@$(PY) -m zipfile -e build/wheel/*.whl $(COMPILED)
	@cp -r tests tools benchmarks policies deploy docs pyproject.toml README.md $(COMPILED)
	@touch $@

dist/SHA256SUMS: build/wheel/.built build/other.sums build/dist-env/.installed build/runtime-env/.installed
	@echo "building the files of the release"
	@$(PROGRESS) $(PY) -m tools.dist

$(READY) $(DEMO)/.installed: %/.installed: %/.locked pyproject.toml
	@echo "installing Epochgate into $(@D)"
	@$(PROGRESS) $(@D)/bin/$(PIP_MODULE) install --quiet --no-deps --no-build-isolation --editable .
	@touch $@
