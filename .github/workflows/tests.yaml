name: Tests

on:
  push:
    branches: ["**"]
  pull_request:
  workflow_call: # A tag runs them through release.yaml.

permissions:
  contents: read

jobs:
  quick:
    name: make test (${{ matrix.architecture }})
    strategy:
      fail-fast: false
      matrix:
        include:
          - {architecture: amd64, runner: ubuntu-24.04}
          - {architecture: arm64, runner: ubuntu-24.04-arm}
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # Tests read earlier releases from the history.
          persist-credentials: false
      - run: make test

  system:
    name: make lint test-system
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    # These tests need root on Debian 12, and start their own Docker engine and hypervisors.
    container:
      image: debian:12
      options: --privileged --init --cgroupns=host
      volumes:
        - /var/lib/docker
        - /lib/modules:/lib/modules:ro
    steps:
      - name: Install Git, make and Python
        run: |
          apt-get update
          apt-get install --yes --no-install-recommends ca-certificates curl git make procps python3 python3-venv
          git config --system --add safe.directory "$GITHUB_WORKSPACE"
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0
          persist-credentials: false
      - uses: actions/setup-go@v6
        with:
          go-version: stable
          cache-dependency-path: "**/go.sum"
      - run: make --jobs=2 --keep-going lint test-system
      - if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: kubernetes-logs
          path: tests/e2e/logs
          if-no-files-found: ignore
