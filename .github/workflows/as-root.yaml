name: Tests as root

on:
  workflow_call:
    inputs:
      parts:
        description: Names from tests/parts
        type: string
        required: true
      minutes:
        description: The time limit, preparations included
        type: number
        required: true

permissions:
  contents: read

jobs:
  test:
    name: ${{ inputs.parts }}
    runs-on: ubuntu-24.04
    timeout-minutes: ${{ inputs.minutes }}
    # These tests need root on Debian 12, and start their own Docker engine and hypervisors.
    container:
      image: debian:12
      options: --privileged --init --cgroupns=host
      volumes:
        - /var/lib/docker
        - /lib/modules:/lib/modules:ro
    steps:
      - name: Install Git and make
        run: |
          apt-get update
          apt-get install --yes --no-install-recommends bzip2 ca-certificates curl git make procps python3
          git config --system --add safe.directory "$GITHUB_WORKSPACE"
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0
          persist-credentials: false
      - uses: actions/setup-go@v6
        with:
          go-version: "1.27"
          cache-dependency-path: "**/go.sum"
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - uses: actions/setup-node@v5
        with:
          node-version-file: tools/javascript/package.json
      - name: Install Python # The builds of actions/setup-python need a newer C library than Debian 12's.
        run: |
          micromamba create --yes --override-channels --channel conda-forge --prefix /opt/python "python=$(cat .python-version)"
          ln -s "/opt/python/bin/python$(cat .python-version)" /usr/local/bin
      - run: make test-system PARTS="$PARTS"
        env:
          PARTS: ${{ inputs.parts }}
      - if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: kubernetes-logs ${{ inputs.parts }}
          path: tests/e2e/logs
          if-no-files-found: ignore
