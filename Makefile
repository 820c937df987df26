# `make` lists the main targets, and `make help-all` lists all. The long tests are in tests/long.mk.
# Each target can be run any number of times, also after a run that was killed half way.

export GO ?= go
# sudo often forgets where Go is.
export PATH := $(PATH):/usr/local/go/bin
# The program, its tests and the linter use the same flags, so each package is compiled once.
export CGO_ENABLED ?= 0
# The programs that tests build are linked without debug information, which is faster.
SAME_FLAGS = -trimpath -buildvcs=false -ldflags=-w
export GOFLAGS := $(SAME_FLAGS) $(filter-out $(SAME_FLAGS),$(GOFLAGS))
COMMIT ?= $(shell git describe --always --abbrev=12 --exclude='*' --dirty=.dirty 2>/dev/null)
# Only the workflow release sets this URL. The program then downloads its packages from there, and links to the manual there.
RELEASE_REPOSITORY =
BUILD_FLAGS = -ldflags '-s -w -X main.commit=$(COMMIT) -X github.com/orch-dev/orch/pkg/base/manual.Repository=$(RELEASE_REPOSITORY)'

# Run by `go run`, so that they are neither installed nor in go.mod.
GOLANGCI_LINT = $(GO) run github.com/golangci/golangci-lint/v2/cmd/golangci-lint@v2.12.2
GOVULNCHECK = $(GO) run golang.org/x/vuln/cmd/govulncheck@v1.11.0
ACTIONLINT = $(GO) run github.com/rhysd/actionlint/cmd/actionlint@v1.7.12
GOTESTSUM = $(GO) run gotest.tools/gotestsum@v1.13.0
NFPM = $(GO) run github.com/goreleaser/nfpm/v2/cmd/nfpm@v2.46.3

# docs/maintainers/tests.md describes the tiers, and TEST_FLAGS, ONLY, CORE, SHARD, PACKAGES, LABS, PART, PERCENT and DRAW.
TIERS = GOTESTSUM='$(GOTESTSUM)' $(GO) run ./tests/tiers

.DEFAULT_GOAL := help
.NOTPARALLEL:
.PHONY: help build install uninstall demo test test-all check generate bench dist clean help-all test-quick test-bpf test-system
.PHONY: test-e2e test-timing test-model compile-model list-tests test-times vulnerabilities workflows dependency-rule markers lint
.PHONY: portable generated deps engine clean-lab go

# A comment "## TEXT" describes a target, and "##@ TITLE" begins a group. `make` lists the targets before the first group.
LIST_TARGETS = awk -F ':.*\#\# ' '/^\#\#@ / { printf "\n%s\n", substr($$0, 5) } /^[a-z0-9-]+:.*\#\# / { printf "  make %-20s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)

help:
	@$(LIST_TARGETS) | sed '/^$$/,$$d'

build: go ## build bin/orch, one static program
	CGO_ENABLED=0 $(GO) build $(BUILD_FLAGS) -o bin/orch ./cmd/orch

install: build ## install orch on this machine, with its manual and its systemd unit (root)
	packaging/install.sh bin/orch

uninstall: ## remove that again; the node's state stays (root)
	packaging/uninstall.sh

demo: go ## run a blog on three nodes on this machine; installs Docker (root)
	@examples/blog/setup.sh
	@examples/blog/demo.sh

# As root, this also runs the eBPF programs briefly.
test: go ## run the quick tests; they need only Go, and install nothing
	@$(TIERS) test $(TEST_FLAGS)

test-all: go ## run all tiers of tests; installs Docker, a browser, databases and more (root)
	@$(TIERS) all

check: go markers generated lint portable dependency-rule ## check format, vet, lint, imports, generated code and other systems
	@unformatted=$$(gofmt -l $$(git ls-files '*.go')); \
	if [ -n "$$unformatted" ]; then echo "not formatted (run gofmt -w):"; echo "$$unformatted"; exit 1; fi
	$(GO) vet ./...

generate: go ## regenerate the eBPF programs, their bindings and docs/commands.md
	packaging/deps.sh dev
	$(GO) generate ./bpf ./tests/bench/least ./cmd/orch

# Directories of tests/bench. All together take 90 minutes, on an idle machine. The later ones run after a failure, too.
BENCHMARKS ?= . door control orchestration footprint volumes mirrors resync absences overload growth outliers releases addresses hollow datapath rules planner observe
bench: go engine ## run the benchmarks, and write their figures into the manual (root)
	packaging/deps.sh bench
	@failed=; for name in $(BENCHMARKS); do $(GO) run ./tests/bench/$$name -write . || failed="$$failed $$name"; done; \
	if [ -n "$$failed" ]; then echo "no figures were written by:$$failed" >&2; exit 1; fi

ARCHS ?= amd64 arm64
SYSTEMS ?= linux darwin windows
dist: go build ## build the packages and archives for SYSTEMS and ARCHS into dist
	rm -rf dist
	for system in $(SYSTEMS); do for arch in $(ARCHS); do \
		CGO_ENABLED=0 GOOS=$$system GOARCH=$$arch $(GO) build $(BUILD_FLAGS) -o dist/$$system-$$arch/ ./cmd/orch || exit 1; \
	done; done
	NFPM="$(NFPM)" packaging/dist.sh

clean: ## remove bin and dist
	rm -rf bin dist

help-all: ## list all targets, also the long tests
	@$(LIST_TARGETS)

##@ Single tiers of tests

test-quick: go ## make test without the eBPF programs
	@$(TIERS) unit $(TEST_FLAGS)

test-bpf: go ## only the eBPF programs of make test (root)
	@$(TIERS) bpf $(TEST_FLAGS)

test-system: go deps ## the tests that need the kernel, a Docker Engine or installed programs (root)
	@$(TIERS) system $(TEST_FLAGS)

test-e2e: go deps ## clusters of several nodes, LABS (2 to 4) at a time; SHARD=1/4 runs a quarter (root)
	@$(TIERS) e2e $(TEST_FLAGS)

test-timing: go deps ## the tests of real timers, one at a time, on a quiet machine (root)
	@$(TIERS) timing $(TEST_FLAGS)

# Chosen days have no time limit, and their output is not reformatted.
test-model: go ## days of a cluster in one process: the fixed ones, or ORCH_SEEDS=FIRST-LAST, or ORCH_SEED=N, or ORCH_DRILLS=1
	@$(if $(ORCH_SEED)$(ORCH_SEEDS)$(ORCH_DRILLS),GOTESTSUM= $(GO) run ./tests/tiers model -timeout 0,$(TIERS) model) $(TEST_FLAGS)

compile-model: go
	@nice -n 19 $(GO) run ./tests/tiers compile-model

list-tests: go ## the tier of each test
	@$(TIERS) list $(TEST_FLAGS)

test-times: go ## the tests that took longest in the last run of each tier
	@for log in .cache/test-*.json; do \
		[ -e "$$log" ] || { echo "there is no log yet: run make test" >&2; exit 1; }; \
		echo "$$log:"; $(GOTESTSUM) tool slowest --jsonfile "$$log" --threshold 5s || exit 1; \
	done

##@ Further checks

vulnerabilities: go ## known vulnerabilities in the code that the program calls; asks vuln.go.dev
	$(GOVULNCHECK) ./cmd/orch

workflows: go ## check the files in .github/workflows
	$(ACTIONLINT)

dependency-rule:
	$(GO) test -vet=off -count=1 ./tests/deps

markers:
	@! git grep -nIE '^(<{7}|>{7}|\|{7})( |$$)' || { echo "resolve these merge conflicts"; exit 1; }

# Each checkout has its own cache: findings name their files, and another checkout may be gone.
lint: export GOLANGCI_LINT_CACHE = $(CURDIR)/.cache/lint
lint: export GOGC ?= 300
lint:
	$(GOLANGCI_LINT) run ./...

portable: # no file is for one architecture only, so each system and each architecture is vetted once
	tests/deps/portable.sh darwin/arm64 windows/amd64

generated:
	tests/deps/generated.sh

##@ This machine

deps: ## install what is missing, start the Docker Engine (root)
	packaging/deps.sh test

engine: ## only what a node needs: the Docker Engine, running (root)
	packaging/deps.sh engine

clean-lab: build ## remove every lab and all it made
	bin/orch lab down --all

go:
	@command -v $(GO) >/dev/null || { echo "orch is built with Go 1.26 or newer, which is not in PATH: https://go.dev/dl/" >&2; exit 1; }

include tests/long.mk
