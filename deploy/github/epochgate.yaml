# A workflow for GitHub Actions that checks pull requests and publishes signed epochs.
#
# Save it as .github/workflows/epochgate.yaml in the repository of your folder of `epochgate init`.
# `epochgate examples docs/operate/git.md` explains it. It needs these settings:
#
#   variable EPOCHGATE_GIT_URL     where pip gets Epochgate: https://HOST/PATH@COMMIT
#   variable EPOCHGATE_RUNNER      the label of a runner that reaches the fleet
#   variable EPOCHGATE_STATUS_URL  the status port of an authority, or else
#   secret   EPOCHGATE_VIEWER      the content of passwords/viewer, in the environment epochgate-check
#   secret   EPOCHGATE_WRITER      the content of passwords/writer, in the environment epochgate-publish
#
# Limit both environments to the branch main. No job has a key, so none can sign.
name: epochgate

on:
  # Unlike pull_request, this event runs the workflow of main, which a pull request cannot change.
  pull_request_target:
    branches: [main]
  push:
    branches: [main]
  workflow_dispatch:

permissions:
  contents: read

defaults:
  run:
    shell: bash

jobs:
  check:
    # Not for forks: their authors would see the policies that are in force.
    if: github.event_name == 'pull_request_target' && github.event.pull_request.head.repo.full_name == github.repository
    runs-on: ${{ vars.EPOCHGATE_RUNNER || 'ubuntu-latest' }}
    environment: epochgate-check
    timeout-minutes: 10
    steps:
      # The hosts of the peers and the trust document come from main. Of the pull request, only
      # policies, routes, test cases and the draft are read. Never run a command inside `proposal`.
      - uses: actions/checkout@v5
        with:
          path: fleet
          persist-credentials: false
      - uses: actions/checkout@v5
        with:
          path: proposal
          ref: ${{ github.event.pull_request.head.sha }}
          fetch-depth: 0 # without a password, the files of the epoch in force come from the history
          persist-credentials: false
      - name: Install Epochgate
        env:
          GIT_URL: ${{ vars.EPOCHGATE_GIT_URL }}
        run: |
          python3 -m venv "$RUNNER_TEMP/epochgate"
          "$RUNNER_TEMP/epochgate/bin/pip" install --quiet "epochgate[policy] @ git+${GIT_URL:?set the variable EPOCHGATE_GIT_URL}"
          echo "$RUNNER_TEMP/epochgate/bin" >> "$GITHUB_PATH"
      - name: Test the policies
        run: |
          shopt -s nullglob
          for cases in proposal/cases.yaml proposal/services/*/cases.yaml; do
            if [ -e "$cases" ]; then epochgate policy test "$cases"; fi
          done
      - name: Compare the files with the fleet
        id: plan
        working-directory: fleet
        env:
          PASSWORD: ${{ secrets.EPOCHGATE_VIEWER }}
          STATUS_URL: ${{ vars.EPOCHGATE_STATUS_URL }}
        run: |
          source=()
          if [ -n "$PASSWORD" ]; then
            trap 'rm -f passwords/viewer' EXIT
            (umask 077 && mkdir -p passwords && echo "$PASSWORD" > passwords/viewer)
          else
            source=(--url "${STATUS_URL:?set the variable EPOCHGATE_STATUS_URL or the secret EPOCHGATE_VIEWER}")
          fi
          status=0
          epochgate epoch plan ../proposal "${source[@]}" --draft ../proposal/draft.json -o markdown \
            | tee -a "$GITHUB_STEP_SUMMARY" || status=$?
          # A difference is what a pull request is for. Any other status is an error.
          if [ "$status" != 83 ]; then exit "$status"; fi
          echo "draft=true" >> "$GITHUB_OUTPUT"
      - if: steps.plan.outputs.draft == 'true'
        uses: actions/upload-artifact@v4
        with:
          name: draft
          path: proposal/draft.json

  publish:
    if: github.event_name != 'pull_request_target' && github.ref == 'refs/heads/main'
    runs-on: ${{ vars.EPOCHGATE_RUNNER || 'ubuntu-latest' }}
    environment: epochgate-publish
    concurrency: epochgate-publish
    timeout-minutes: 10
    steps:
      - name: Install Epochgate
        env:
          GIT_URL: ${{ vars.EPOCHGATE_GIT_URL }}
        run: |
          python3 -m venv "$RUNNER_TEMP/epochgate"
          "$RUNNER_TEMP/epochgate/bin/pip" install --quiet "epochgate[policy] @ git+${GIT_URL:?set the variable EPOCHGATE_GIT_URL}"
          echo "$RUNNER_TEMP/epochgate/bin" >> "$GITHUB_PATH"
      - uses: actions/checkout@v5
        with:
          path: fleet
          ref: main # as it is now, which a job that waited or is run again may not expect
          persist-credentials: false
      - name: Publish the draft if it fits the files and has its signatures
        id: plan
        working-directory: fleet
        env:
          PASSWORD: ${{ secrets.EPOCHGATE_WRITER }}
        run: |
          # An older commit may have a signed draft that was reverted since.
          if [ "$(git rev-parse HEAD)" != "$GITHUB_SHA" ]; then
            echo "Nothing was published, because $GITHUB_SHA is not the newest commit of main." | tee -a "$GITHUB_STEP_SUMMARY"
            exit 0
          fi
          trap 'rm -f passwords/writer' EXIT
          (umask 077 && mkdir -p passwords && echo "${PASSWORD:?set the secret EPOCHGATE_WRITER}" > passwords/writer)
          # This replaces a draft that does not fit the files, so such a draft is never published.
          status=0
          epochgate epoch plan --strict --draft draft.json -o markdown | tee -a "$GITHUB_STEP_SUMMARY" || status=$?
          if [ "$status" != 83 ]; then exit "$status"; fi
          epochgate epoch plan --draft draft.json -o json > "$RUNNER_TEMP/plan.json" || [ $? = 83 ]
          if grep -q '^ *"complete": true' "$RUNNER_TEMP/plan.json"; then
            epochgate publish draft.json --watch
            printf '\nThe draft was published.\n' >> "$GITHUB_STEP_SUMMARY"
          else
            echo "::warning::The fleet differs from main. Sign the artifact draft.json, and commit it."
            echo "draft=true" >> "$GITHUB_OUTPUT"
          fi
      - if: steps.plan.outputs.draft == 'true'
        uses: actions/upload-artifact@v4
        with:
          name: draft
          path: fleet/draft.json
