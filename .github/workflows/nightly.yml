name: nightly
on:
  schedule:
    - cron: "17 1 * * *"
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}

# The parts of `make test-nightly`. Each run has new seeds, and a repeated run has the same ones.
jobs:
  # Ten draws of both parts are 10,000 days.
  model:
    strategy:
      fail-fast: false
      matrix:
        part: [model, model-mirrors]
        draw: [0, 1, 2, 3, 4, 5, 6, 7, 8, 9]
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-go@v5
        with:
          go-version-file: go.mod
      - run: make test-nightly PART=${{ matrix.part }} DRAW=${{ github.run_number }}${{ matrix.draw }}

  long:
    strategy:
      fail-fast: false
      matrix:
        part: [properties, fuzz-1, fuzz-2, fuzz-3, fuzz-4, race-1, race-2,
          model-faults-1, model-faults-2, model-faults-3,
          raft, data, disk, faults-1, faults-2, faults-3, faults-4, elections,
          lossless, kept, crashes, singletons, level, follow,
          mirror-faults-1, mirror-faults-2, mirror-cluster-1, mirror-cluster-2, mirror-cases, mirror-mistakes, absences, guides, install]
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # tests build the released programs from the history
      - uses: actions/setup-go@v5
        with:
          go-version-file: go.mod
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      # Root, with the Go that was just set up and its caches.
      - run: sudo -E env "PATH=$PATH" make test-nightly PART=${{ matrix.part }} DRAW=${{ github.run_number }}
      - name: Keep the input with which a fuzz target failed
        if: failure() && startsWith(matrix.part, 'fuzz')
        uses: actions/upload-artifact@v4
        with:
          name: fuzz-inputs
          path: |
            cmd/**/testdata/fuzz
            consensus/**/testdata/fuzz
            pkg/**/testdata/fuzz
