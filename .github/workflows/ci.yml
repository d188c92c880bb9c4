name: CI

on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
  workflow_call:

permissions:
  contents: read

concurrency:
  group: ci-${{ github.event_name }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  run:
    name: ${{ matrix.job }}
    runs-on: ubuntu-24.04
    timeout-minutes: ${{ matrix.job == 'nightly' && 330 || 45 }}
    strategy:
      fail-fast: false
      matrix:
        job: [lint, vuln, unit, race, envoy, e2e, faults, upgrade, calls, packages, images, interop, nightly]
        exclude:
          # A release runs nightly too. Its event is that of release.yml, the push of a tag.
          - job: ${{ (github.event_name == 'push' && github.ref_type != 'tag' || github.event_name == 'pull_request') && 'nightly' || '' }}
    container:
      image: golang:1.26-bookworm
      options: --privileged --init # tests create network namespaces and mounts
      volumes: [/tmp] # Docker's storage does not work on the container's overlay
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # for the earlier releases, and the base of new lines
          persist-credentials: false
      - uses: ./.github/actions/setup
        with:
          cache: ${{ matrix.job }}
      - name: Lint the lines of the pull request
        if: github.event_name == 'pull_request'
        run: echo "LINT_BASE=$(git merge-base HEAD "origin/$GITHUB_BASE_REF")" >>"$GITHUB_ENV"
      - run: .ci/run "$JOB"
        env:
          JOB: ${{ matrix.job }}
