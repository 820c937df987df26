#!/bin/sh
# Decides which tests run side by side. `make test` and `make test-quick` call it.
#
#   tests/run.sh all [FLAG...]     every package
#   tests/run.sh quick [FLAG...]   the packages that need neither root nor Docker
#   tests/run.sh model [FLAG...]   only tests/model
#   tests/run.sh race [FLAG...]    the packages that start goroutines, with the race detector
#
# The flags are passed to `go test`. A package that is not named here runs in both forms.
set -u
cd "$(dirname "$0")/.." || exit 1
GO=${GO:-go}

# How many packages, and how many labs of tests/e2e, run at the same time. Tests mostly
# wait, so these numbers suit two cores.
PACKAGES=${PACKAGES:-3}
LABS=${LABS:-3}

# The longest packages. They start first, so that none of them runs alone at the end.
longest='./pkg/dataplane ./tests/docs ./pkg/restic ./pkg/feature/backups/work ./pkg/control/... ./tests/judge ./pkg/docker/...'
# These packages elect leaders and detect failures with short timeouts. They need a quiet machine.
elections='./tests/faults ./consensus ./pkg/membership'
# These packages need root, Docker, or programs that `make deps` installs.
not_quick='./pkg/dataplane ./pkg/docker/... ./pkg/fence ./pkg/firewall ./pkg/floating ./pkg/freezer ./pkg/lab ./pkg/metrics ./pkg/netdev ./pkg/restic ./pkg/feature/backups/work
	./cmd/orch/internal/remote ./pkg/priority ./pkg/tree
	./tests/bench/... ./tests/chromium ./tests/docs ./tests/e2e ./tests/engines ./tests/faults ./tests/hooks ./tests/judge ./tests/mirrors/faults ./tests/proxies'

# without LEFT_OUT PATTERN... prints the packages that match a pattern and are not left out.
without() {
	left_out=$($GO list -find $1) || return
	shift
	matching=$($GO list -find "$@") || return
	echo "$matching" | grep -vxF "$left_out"
}

# stage runs `go test`. Later stages run after a failure, too. Vet is a part of `make check`.
status=0
stage() { $GO test -vet=off -count=1 "$@" || status=1; }

# model runs tests/model. Its runtime differs, so everything is compiled once more.
model() {
	overlay=$($GO run ./tests/model/lockstep) || exit 1
	(export ORCH_MODEL=1; stage -overlay "$overlay" -timeout 0 -run '^TestModel$' "$@" ./cmd/orch; exit $status) || status=1
}

# concurrent prints the directories of the product's packages that start goroutines.
concurrent() {
	grep -rlE '^[[:space:]]*go [[:alpha:](]|\.Go\(|AfterFunc\(' --include='*.go' --exclude='*_test.go' --exclude-dir=testdata ./cmd ./consensus ./loadbalancer ./pkg |
		sed 's|/[^/]*$||' | sort -u
}

form=${1:-}
case $form in
all)
	shift
	export RAPID_SEED="${RAPID_SEED:-1}" # the same cases for each commit; the form quick draws new ones
	most=$(without "$elections ./tests/e2e" $longest ./...) || exit 1
	stage -timeout 30m -p "$PACKAGES" "$@" $most
	model -timeout 30m "$@"
	stage -timeout 30m -p 2 "$@" $elections
	stage -timeout 50m -parallel "$LABS" "$@" ./tests/e2e
	;;
quick)
	shift
	quick=$(without "$not_quick" $longest $elections ./...) || exit 1
	stage -short -parallel 4 -p 6 "$@" $quick
	;;
model)
	shift
	model "$@"
	;;
race)
	shift
	export CGO_ENABLED=1 # the race detector needs cgo
	most=$(without "$elections" $(concurrent)) || exit 1
	stage -race -timeout 1h -p 2 "$@" $most
	stage -race -timeout 1h -p 1 "$@" ./consensus ./pkg/membership
	export ORCH_SEEDS=1-20
	stage -race -timeout 1h -run '^TestModel$' "$@" ./cmd/orch
	;;
*)
	echo "usage: $0 all|quick|model|race [FLAG...]" >&2
	exit 2
	;;
esac
exit $status
