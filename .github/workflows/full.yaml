# Runs .ci/full every night and for a release, and keeps the files of `make dist` that it has tested.
name: Full

on:
  schedule:
    - cron: "17 1 * * *"
  workflow_dispatch:
  workflow_call:

permissions:
  contents: read

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 300
    # .ci/full installs packages of Debian, and the tests make namespaces and firewall rules.
    container:
      image: python:3.11-bookworm
      options: --privileged --init
    steps:
      - uses: actions/checkout@v6
        with:
          fetch-depth: 0 # The tests of upgrades and of latency run earlier commits.
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      # `make clients` runs SDKs in these languages.
      - uses: actions/setup-go@v6
        with:
          go-version: stable
          cache: false
      - uses: actions/setup-java@v5
        with:
          distribution: temurin
          java-version: "17"
      - uses: actions/setup-node@v6
        with:
          node-version: "20"
      - name: Let root use the clone, which belongs to the user of the runner
        run: git config --global --add safe.directory '*'
      - run: .ci/full
      - uses: actions/upload-artifact@v4
        with:
          name: dist
          path: dist/
          if-no-files-found: error
          retention-days: 7
