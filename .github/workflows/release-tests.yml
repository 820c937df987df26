name: release-tests
on:
  workflow_dispatch:

permissions:
  contents: read

# The parts of `make test-release`. Start this workflow on a commit before tagging it.
jobs:
  programs:
    strategy:
      fail-fast: false
      matrix:
        part: [apps, shop, tools]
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
      - run: sudo -E env "PATH=$PATH" make test-release PART=${{ matrix.part }}

  # These parts get kernels, engines and other packages from the Debian mirror that apt knows: in its container.
  debian:
    strategy:
      fail-fast: false
      matrix:
        part: [windows, restics, uutils, kernels-old, kernels-new, kernels-arm, kernels-nobtf, engines-old, engines-new, engines-swarm, engines-labs, engines-nftables,
          gate-memory, gate-failures, story, story-upgrade,
          hosts-readme, hosts-by-hand, hosts-upgrade, hosts-failures, hosts-mirrors, hosts-patch-night, hosts-small, hosts-arm]
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    container:
      image: debian:bookworm
      options: --privileged --init --cgroupns host
      volumes: # an engine cannot keep its layers on the container's overlay
        - /var/lib/docker
        - /var/cache/ci
        - /tmp
    env:
      XDG_CACHE_HOME: /var/cache/ci
    steps:
      - run: apt-get update && apt-get install -y --no-install-recommends ca-certificates git make
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # tests build the released programs from the history
      - uses: actions/setup-go@v5
        with:
          go-version-file: go.mod
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - name: Make room for an engine that sees this container's processes
        run: umount /var/run/docker.sock && rm /var/run/docker.sock
      - run: make test-release PART=${{ matrix.part }}
