name: All tests

on:
  schedule:
    - cron: "17 2 * * 6"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  parts:
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    outputs:
      jobs: ${{ steps.list.outputs.jobs }}
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-python@v6
        with:
          python-version-file: .python-version
      - id: list
        run: |
          jobs=$(python3 -m tools.test_matrix)
          echo "jobs=$jobs" >> "$GITHUB_OUTPUT"

  part:
    name: ${{ matrix.part }}
    needs: parts
    strategy:
      fail-fast: false
      matrix:
        include: ${{ fromJSON(needs.parts.outputs.jobs) }}
    uses: ./.github/workflows/as-root.yaml
    with:
      parts: ${{ matrix.part }}
      minutes: ${{ matrix.minutes }}
