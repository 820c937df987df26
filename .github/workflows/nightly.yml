name: nightly
on:
  schedule:
    - cron: "17 1 * * *"
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}

# The long forms of the tests. GitHub ends a job after six hours.
jobs:
  # Each run has 10,000 new seeds, and a repeated run has the same ones. A seed takes about a second.
  model:
    strategy:
      fail-fast: false
      matrix:
        shard: [0, 1, 2, 3, 4]
    runs-on: ubuntu-latest
    timeout-minutes: 180
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-go@v5
        with:
          go-version-file: go.mod
      - run: |
          first=$((GITHUB_RUN_NUMBER * 10000 + ${{ matrix.shard }} * 2000 + 1))
          export ORCH_SEEDS=$first-$((first + 1999))
          echo "ORCH_SEEDS=$ORCH_SEEDS"
          make test-model

  long:
    name: ${{ matrix.make }}
    strategy:
      fail-fast: false
      matrix:
        make:
          - test-model-faults
          - test-faults
          - test-data ROUNDS=100
          - test-raft
          - test-long TEST_FLAGS=-run=TestLevel
          - test-long TEST_FLAGS=-skip=TestLevel
          - test-elections
          - test-mirror-cases
          - test-upgrades
          - test-race
          - test-quick # with new cases for the property tests
          - fuzz FUZZTIME=3m
    runs-on: ubuntu-latest
    timeout-minutes: 350
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # TestUpgrade builds the released programs from the history
      - uses: actions/setup-go@v5
        with:
          go-version-file: go.mod
      # Root, with the Go that was just set up and its caches.
      - run: sudo -E env "PATH=$PATH" make ${{ matrix.make }}
      - name: Keep the input with which a fuzz target failed
        if: failure() && startsWith(matrix.make, 'fuzz')
        uses: actions/upload-artifact@v4
        with:
          name: fuzz-inputs
          path: |
            cmd/**/testdata/fuzz
            consensus/**/testdata/fuzz
            pkg/**/testdata/fuzz
