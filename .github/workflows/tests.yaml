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
        architecture: [amd64, arm64]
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
          python-version-file: .python-version
      - run: make test

  system:
    uses: ./.github/workflows/as-root.yaml
    with:
      parts: lint system
      minutes: 90 # Twice what .ci/run takes on a fresh machine.
