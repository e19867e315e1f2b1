name: Newest dependencies

on:
  schedule:
    - cron: "43 3 * * 2"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  test:
    name: ${{ matrix.bounds }} upper bounds
    strategy:
      fail-fast: false
      matrix:
        # "keep" tests what `pip install` selects today. "ignore" shows whether a bound can be raised.
        bounds: [keep, ignore]
    runs-on: ubuntu-24.04
    timeout-minutes: 40
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # Tests read earlier releases from the history.
          persist-credentials: false
      - uses: actions/setup-python@v6
        with:
          python-version-file: .python-version
      - run: make test-newest BOUNDS=${{matrix.bounds}}
