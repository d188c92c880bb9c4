name: Release

on:
  push:
    tags: ["v[0-9]*"]

permissions:
  contents: read

defaults:
  run:
    shell: bash

jobs:
  test:
    uses: ./.github/workflows/ci.yml

  build:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    container:
      image: golang:1.26-bookworm
      options: --privileged # for mmdebstrap
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0
          persist-credentials: false
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: apt-get update -qq && apt-get install -qq --no-install-recommends jq mmdebstrap
      - name: Build archives, packages, images, SBOMs and checksums
        run: SOURCE_URL="$GITHUB_SERVER_URL/$GITHUB_REPOSITORY" build/dist
      - name: Check that the tag is the version in the source
        run: test -e "dist/lictor_${GITHUB_REF_NAME#v}_linux_amd64.tar.gz"
      - uses: actions/upload-artifact@v4
        with:
          name: dist
          path: dist

  publish:
    needs: [test, build]
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    permissions:
      contents: write
      packages: write
    steps:
      - uses: actions/download-artifact@v4
        with:
          name: dist
          path: dist
      - run: cd dist && sha256sum --check SHA256SUMS
      - uses: actions/setup-go@v5
        with:
          go-version: "1.26"
          cache: false
      - run: go install github.com/google/go-containerregistry/cmd/crane@v0.22.1
      - name: Push the images
        env:
          TOKEN: ${{ github.token }}
        run: |
          crane auth login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<<"$TOKEN"
          for image in consul consul-ecs consul-ecs-envoy lictor; do
            crane push "dist/$image.oci" "ghcr.io/${GITHUB_REPOSITORY,,}/$image:${GITHUB_REF_NAME#v}"
          done
      - name: Publish the files
        env:
          GH_TOKEN: ${{ github.token }}
        run: |
          mapfile -t files < <(find dist -maxdepth 1 -type f)
          gh release create "$GITHUB_REF_NAME" --repo "$GITHUB_REPOSITORY" --verify-tag --generate-notes "${files[@]}"
