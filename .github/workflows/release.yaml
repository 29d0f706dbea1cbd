# Turns a tag into a draft of a release. CONTRIBUTING.md has the steps.
# The jobs that may write run no code of the repository.
name: Release

on:
  push:
    tags: ["v*"]

permissions: {}

jobs:
  tag:
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    permissions:
      contents: read
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - name: Check that the tag names the version
        run: python3 -m tools.release_tag "$GITHUB_REF_NAME"

  build:
    needs: tag
    permissions:
      contents: read
    uses: ./.github/workflows/full.yaml

  draft:
    needs: build
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v4
        with:
          name: dist
      - run: sha256sum --check --strict SHA256SUMS
      - name: Attach the files to a draft
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
        run: >-
          gh release create "$GITHUB_REF_NAME" ./* --draft --verify-tag
          --title "Epochgate ${GITHUB_REF_NAME#v}" --notes "CHANGELOG.md lists the changes."

  pypi:
    if: vars.PUBLISH_TO_PYPI == 'true'
    needs: draft
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    environment: pypi
    permissions:
      id-token: write # PyPI trusts this workflow, so the repository stores no token.
    steps:
      - uses: actions/download-artifact@v4
        with:
          name: dist
      - run: sha256sum --check --strict SHA256SUMS
      - name: Leave out what is no Python package
        run: mkdir dist && mv ./*.whl ./*.tar.gz dist/
      - uses: pypa/gh-action-pypi-publish@release/v1
