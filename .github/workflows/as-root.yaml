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
      - name: Install Git, make and Python
        run: |
          apt-get update
          apt-get install --yes --no-install-recommends bzip2 ca-certificates curl git make procps python3 python3-venv
          git config --system --add safe.directory "$GITHUB_WORKSPACE"
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0
          persist-credentials: false
      - uses: actions/setup-go@v6
        with:
          go-version: stable
          cache-dependency-path: "**/go.sum"
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - run: make test-system PARTS="$PARTS"
        env:
          PARTS: ${{ inputs.parts }}
      - if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: kubernetes-logs ${{ inputs.parts }}
          path: tests/e2e/logs
          if-no-files-found: ignore
