# Needs the variables and secrets that docs/development/releases.md lists.
name: Release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

concurrency: release-${{ github.ref }}

jobs:
  settings:
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    env:
      REGISTRY: ${{ vars.REGISTRY }}
      REGISTRY_USER: ${{ vars.REGISTRY_USER }}
      REGISTRY_PASSWORD: ${{ secrets.REGISTRY_PASSWORD }}
    steps:
      - name: Check the repository's settings
        run: ': "${REGISTRY:?set this variable}" "${REGISTRY_USER:?set this variable}" "${REGISTRY_PASSWORD:?set this secret}"'

  tests:
    needs: settings
    uses: ./.github/workflows/tests.yaml

  build:
    name: make release (${{ matrix.architecture }})
    needs: settings
    strategy:
      matrix:
        include:
          - {architecture: amd64, runner: ubuntu-24.04}
          - {architecture: arm64, runner: ubuntu-24.04-arm}
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-python@v6
        with:
          python-version-file: .python-version
      - uses: azure/setup-helm@v4
        with:
          version: v3.19.5
      - uses: actions/setup-go@v6
        with:
          go-version: "1.27"
          cache-dependency-path: packaging/nfpm/go.sum
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - run: sudo apt-get update && sudo apt-get install --yes binutils skopeo
      - run: make release TAG="$GITHUB_REF_NAME"
      - uses: actions/upload-artifact@v4
        with:
          name: ${{ matrix.architecture }}
          path: dist
          compression-level: 0
          if-no-files-found: error

  publish:
    name: make publish
    needs: [tests, build]
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    permissions:
      contents: write
    env:
      REGISTRY: ${{ vars.REGISTRY }}
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/download-artifact@v5
        with:
          name: amd64
          path: dist
      - uses: actions/download-artifact@v5
        with:
          name: arm64
          path: build/arm64
      - uses: actions/setup-python@v6
        with:
          python-version-file: .python-version
      - uses: azure/setup-helm@v4
        with:
          version: v3.19.5
      - uses: sigstore/cosign-installer@v4.0.0
        with:
          cosign-release: v3.0.4
      - run: sudo apt-get update && sudo apt-get install --yes skopeo
      - run: make deps # Before any secret is in reach.
      - name: Log in to the registry
        env:
          REGISTRY_USER: ${{ vars.REGISTRY_USER }}
          REGISTRY_PASSWORD: ${{ secrets.REGISTRY_PASSWORD }}
        run: printenv REGISTRY_PASSWORD | docker login --username "$REGISTRY_USER" --password-stdin "${REGISTRY%%/*}"
      - name: Push and sign
        env:
          COSIGN_PRIVATE_KEY: ${{ secrets.COSIGN_PRIVATE_KEY }}
          COSIGN_PASSWORD: ${{ secrets.COSIGN_PASSWORD }}
        run: make publish MERGE=build/arm64 COSIGN_KEY="${COSIGN_PRIVATE_KEY:+env://COSIGN_PRIVATE_KEY}"
      - name: Attach the files to a draft release
        env:
          GH_TOKEN: ${{ github.token }}
        run: gh release create "$GITHUB_REF_NAME" --draft --verify-tag --notes "See CHANGELOG.md." dist/*
