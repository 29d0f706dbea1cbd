# The image for all roles of `epochgate run` and all commands. The first stage compiles the hot path. The second
# stage contains the interpreter, nftables, the packages of requirements.lock and Epochgate, but no pip and no
# compiler. `make image` builds and tests it.
#
#   docker build -t epochgate .
#   docker run --read-only --cap-drop ALL -v config:/etc/epochgate:ro -v state:/var/lib/epochgate epochgate
#
# For a release, choose the base image by its digest: --build-arg BASE=python:3.11-slim-bookworm@sha256:...
ARG BASE=python:3.11-slim-bookworm

FROM ${BASE} AS build
ENV PIP_DISABLE_PIP_VERSION_CHECK=1 PIP_NO_CACHE_DIR=1 PIP_NO_INPUT=1 PIP_ROOT_USER_ACTION=ignore
WORKDIR /build
RUN apt-get update \
 && apt-get install -y --no-install-recommends gcc libc6-dev

# The build tools have pinned versions, too. They are not copied to the final image.
COPY requirements-build.lock ./
RUN python -m venv tools \
 && tools/bin/pip install --require-hashes -r requirements-build.lock

COPY requirements.lock ./
RUN python -m venv --without-pip /opt/epochgate \
 && tools/bin/pip --python /opt/epochgate/bin/python install --no-compile --require-hashes \
      -r requirements.lock

COPY pyproject.toml LICENSE README.md* ./
COPY sidecar sidecar
COPY policies policies
COPY deploy deploy
COPY docs docs
COPY benchmarks/README.md benchmarks/RESULTS.md benchmarks/
COPY benchmarks/plots benchmarks/plots
# The compiled files depend on the name of the folder in which they were built, which is random by default.
# Each build would then have another code digest, and epochs that require the previous one would deny.
RUN mkdir mypyc \
 && PYTHONHASHSEED=0 HATCH_MYPYC_BUILD_DIR=mypyc HATCH_BUILD_HOOK_ENABLE_MYPYC=true \
      tools/bin/pip wheel --no-deps --no-build-isolation --wheel-dir dist .

# Python cannot write bytecode later, because the root file system is read-only. The bytecode is never
# compared with its source, which cannot change.
RUN tools/bin/pip --python /opt/epochgate/bin/python install --no-compile --no-deps --no-index dist/*.whl \
 && find /opt/epochgate -name '*.so*' -type f -exec strip --strip-unneeded {} + \
 && /opt/epochgate/bin/python -m compileall -q -f --invalidation-mode unchecked-hash \
      /opt/epochgate/lib

FROM ${BASE} AS sidecar
LABEL org.opencontainers.image.title="Epochgate" \
      org.opencontainers.image.description="A sidecar that forwards requests only while it holds a lease" \
      org.opencontainers.image.licenses="Apache-2.0"
# `epochgate intercept` needs nftables.
RUN apt-get update \
 && apt-get install -y --no-install-recommends nftables \
 && apt-get clean \
 && rm -rf /var/lib/apt/lists/*
# The base image has no bytecode of the standard library, so each start would compile it again.
RUN library="$(python -c 'import sysconfig; print(sysconfig.get_path("stdlib"))')" \
 && python -B -m pip uninstall -q -y --root-user-action=ignore setuptools wheel pip \
 && rm -r "$library/ensurepip" \
 && python -B -m compileall -q -f -x 'idlelib|lib2to3|/tests?/' --invalidation-mode unchecked-hash "$library"
RUN groupadd --gid 17117 epochgate \
 && useradd --uid 17117 --gid 17117 --no-create-home --home-dir /var/lib/epochgate \
      --shell /usr/sbin/nologin epochgate \
 && install -d -o 17117 -g 17117 -m 0700 /var/lib/epochgate \
 && install -d -m 0755 /etc/epochgate
COPY --from=build /opt/epochgate /opt/epochgate

# Mount a volume here for the state that must survive a restart, and for the audit log. There is no VOLUME,
# because containerd would give each container a writable folder on the node, even a read-only container.
WORKDIR /var/lib/epochgate
# Kubernetes needs a number here to check runAsNonRoot.
USER 17117:17117
ENV PATH=/opt/epochgate/bin:$PATH PYTHONDONTWRITEBYTECODE=1 PYTHONUNBUFFERED=1

# This process handles signals and reaps orphans, so the container needs no init process such as tini.
# -I prevents imports from the working directory, which is writable, and from the environment. It also
# makes Python ignore the two variables above, which -B and -u replace.
ENTRYPOINT ["/opt/epochgate/bin/python", "-I", "-B", "-u", "-m", "sidecar", "run"]
CMD ["sidecar", "--config", "/etc/epochgate/sidecar.yaml"]

# docker build --target intercept -t epochgate-intercept .
# The same files, but the container runs `epochgate intercept` as root.
FROM sidecar AS intercept
USER 0:0
ENTRYPOINT ["/opt/epochgate/bin/python", "-I", "-B", "-u", "-m", "sidecar", "intercept"]
CMD ["--help"]

# Without --target, the image of the sidecar is built.
FROM sidecar
