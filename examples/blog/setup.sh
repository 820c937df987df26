#!/bin/sh
# Prepares this machine for demo.sh. It installs what a node needs and builds the
# blog's images, and compiles orch meanwhile. Each step prints one line.
set -eu

here=$(CDPATH= cd -- "$(dirname -- "$0")" && pwd)
cd "$here/../.."
logs=.cache/demo

die() {
	echo "demo: $*" >&2
	exit 1
}

# Shows the running steps in one line of the terminal, until this script ends.
show_progress() {
	began=$(date +%s)
	while sleep 1 && kill -0 $$ 2>/dev/null; do
		running=$(ls $logs | sed -n 's/\.running$//p' | paste -sd ' ' -)
		printf '\r\033[K...    %4d s  running: %s' $(($(date +%s) - began)) "$running"
	done
}

build=
progress=
stop() {
	[ -z "$build" ] || kill -TERM -"$build" 2>/dev/null || true
	if [ -n "$progress" ]; then
		kill "$progress"
		printf '\r\033[K'
	fi
}

[ "$(id -u)" = 0 ] || die "the nodes are network namespaces, which needs root: use sudo"
rm -rf $logs
mkdir -p $logs
trap stop EXIT
trap 'exit 1' HUP INT TERM

echo "== Set-up. The first run downloads and compiles for a few minutes; the logs are in $logs"
echo
if [ -t 1 ]; then
	show_progress &
	progress=$!
fi

# Ctrl-C does not reach a job in the background. So the build gets a process group, which stop can end.
setsid "$here/step.sh" $logs build "compile orch" make build &
build=$!

failed=
if "$here/step.sh" $logs install "install what a node needs, and start Docker" packaging/deps.sh demo; then
	"$here/step.sh" $logs images "build the blog's images, without a registry" "$here/images.sh" || failed=images
else
	failed=install
fi
if [ -z "$failed" ]; then
	wait "$build" || failed=build
	build=
fi
[ -z "$failed" ] || die "the step \"$failed\" has failed: see its log above. Fix the cause, and run make demo again"
