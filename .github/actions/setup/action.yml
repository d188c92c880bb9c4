name: Set up
description: Prepares a Debian container with Go for .ci/run, which installs everything else.
inputs:
  cache:
    description: Name of the cache of compiled packages and tools
    required: true
runs:
  using: composite
  steps:
    - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      shell: bash
    - uses: mamba-org/setup-micromamba@v2
      with:
        micromamba-binary-path: /usr/local/bin/micromamba
        init-shell: none
    - uses: actions/cache@v4
      with:
        path: |
          /go/pkg/mod
          /var/cache/lictor-ci
          ~/.cache
        key: ${{ inputs.cache }}-${{ hashFiles('go.sum', '.ci/**') }}
        restore-keys: ${{ inputs.cache }}-
