# The first part of each preset. A preset runs with POSIX sh in the database's container. $0 is its name, and $1 is
# dump, load or check; for Redis, save.
set -euf
action=$1
newline='
'

fail() {
	printf '%s\n' "$*" >&2
	exit 1
}

# setting NAME... prints the first variable that has a value, or the file that NAME_FILE names.
setting() {
	for name; do
		eval "value=\${$name:-} file=\${${name}_FILE:-}"
		[ -z "$value" ] || { printf %s "$value"; return; }
		[ -z "$file" ] || { cat -- "$file"; return; }
	done
}

# refused MESSAGE ends the script after a refused login. A check needs no login: the dump may have another password.
refused() {
	[ "$action" != check ] || exit 0
	fail "$@"
}

# missing NAME NAMES is the output of a check: both arguments, unless NAME is one of the lines of NAMES.
missing() {
	case $newline$2$newline in *"$newline$1$newline"*) ;; *) printf '%s\n' "$1" "$2" ;; esac
}

# await_server PROGRAM... waits until the preset's function `ready` succeeds; `ready` explains a failure in
# $problem. An image's first start runs a temporary server without a network, which does not count. $settled is set
# once the entrypoint has become one of the programs: only the real server can answer then.
await_server() {
	if [ "$action" = dump ]; then limit=60; else limit=900; fi
	deadline=$(($(date +%s) + limit))
	while :; do
		case " $* " in
		*" $(cat /proc/1/comm) "*) settled=yes ;;
		*) settled= ;;
		esac
		[ "$action" != check ] || settled=yes # the first start is over
		problem='it has no network, like the temporary server of a first start'
		if ready; then return; fi
		[ "$(date +%s)" -lt $deadline ] || fail "the database server is not ready after $limit s: $problem"
		sleep 0.2
	done
}

# The last statement of a dump prints this line when it is loaded. Clients take a dump that was cut short for complete.
end='end of the dump'

# check_end OUTPUT fails unless the client has reached the last statement.
check_end() {
	[ "${1##*"$newline"}" = "$end" ] || fail "the dump is incomplete, or the preset $0 has not written it"
}
