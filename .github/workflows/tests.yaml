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
    name: make test (${{ matrix.architecture }}, Python ${{ matrix.python }})
    strategy:
      fail-fast: false
      matrix:
        architecture: [amd64, arm64]
        python: ["3.11", "3.14"] # The oldest and the newest.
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
      - uses: actions/setup-python@v6
        with:
          python-version: ${{ matrix.python }}
      - run: make test PYTHON=python${{matrix.python}}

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
