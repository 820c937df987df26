#!/bin/sh
# Runs one step of the demo's set-up, and prints one line with its time. The step's
# output goes into LOGS/NAME.log, and is shown only if the step fails.
#
#   step.sh LOGS NAME TITLE COMMAND...
#
# LOGS/NAME.running exists while the step runs.
set -eu

logs=$1
name=$2
title=$3
shift 3
log=$logs/$name.log

# On a terminal, the line replaces the one that setup.sh shows meanwhile.
erase=
[ ! -t 1 ] || erase=$(printf '\r\033[K')

: >"$logs/$name.running"
began=$(date +%s)
outcome=done
"$@" >"$log" 2>&1 </dev/null || outcome=FAILED
rm -f "$logs/$name.running"

printf '%s%-6s %4d s  %s\n' "$erase" $outcome $(($(date +%s) - began)) "$title"
if [ $outcome = FAILED ]; then
	printf '\nIts log, %s:\n\n%s\n\n' "$log" "$(sed 's/^/    /' "$log")" >&2
	exit 1
fi
