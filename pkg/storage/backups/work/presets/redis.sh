# Makes Redis or Valkey write its keys to its directory. It follows common.sh. $2 has the server's arguments, as words
# of a shell. The output is "snapshot" if the files may lack later writes. It is empty if they get each write, or if no
# server runs.

port=6379 password='' appendonly=no title=''
carriage_return=$(printf '\r')

# note_setting NAME VALUE
note_setting() {
	text=${2%"$carriage_return"}
	case $text in \"*\" | \'*\') text=${text#?} && text=${text%?} ;; esac
	case $1 in
	port) port=$text ;;
	requirepass) password=$text ;;
	appendonly) appendonly=$text ;;
	include) read_config "$text" ;;
	esac
}

read_config() { # FILE
	[ -f "$1" ] && [ -r "$1" ] || return 0
	while read -r name value || [ -n "$name" ]; do
		note_setting "$name" "$value"
	done <"$1"
}

read_arguments() { # [FILE] --NAME VALUE...
	[ $# = 0 ] || read_config "$1"
	while [ $# -gt 0 ]; do
		option=${1#--}
		case $1 in
		--*' '*) note_setting "${option%% *}" "${option#* }" ;;
		--*) note_setting "$option" "${2:-}" ;;
		esac
		shift
	done
}

# find_server fails if no server runs. It sets $title, in which a server shows its address: "redis-server *:6379".
find_server() {
	set +f
	set -- /proc/[0-9]*
	set -f
	for process; do
		{ read -r program <"$process/comm"; } 2>/dev/null || continue
		case $program in redis-server | valkey-server) ;; *) continue ;; esac
		read -r title <"$process/cmdline" || : # it ends without a newline
		case $title in *sentinel\]*) ;; *) return 0 ;; esac
	done
	return 1
}

# ask COMMAND... prints the server's reply, or the client's error.
ask() (
	address=${title#* }
	address=${address%% *}
	case $address in
	unixsocket:*) set -- -s "${address#*:}" "$@" ;;
	\*:[0-9]*) set -- -p "${address#*:}" "$@" ;;
	[0-9:]*:[0-9]*) set -- -h "${address%:*}" -p "${address##*:}" "$@" ;;
	*) set -- -p "$port" "$@" ;;
	esac
	unset REDISCLI_AUTH VALKEYCLI_AUTH
	[ -z "$login" ] || export REDISCLI_AUTH="$login"
	"$client" "$@" 2>&1 || :
)

# read_state sets $state, and fails unless that is the server's report.
read_state() {
	state=$(ask INFO)
	case $state in *rdb_bgsave_in_progress:*) ;; *) return 1 ;; esac
}

state_has() { # TEXT
	case $state in *"$1"*) ;; *) return 1 ;; esac
}

# log_in sets $login. A server that has just started gets some time to open its port.
log_in() {
	deadline=$(($(date +%s) + 20))
	while find_server; do
		for login in '' "$password" "$(setting REDISCLI_AUTH VALKEYCLI_AUTH)" "$(setting REDIS_PASSWORD VALKEY_PASSWORD)"; do
			if read_state; then return; fi
		done
		! state_has NOAUTH || fail "no known password is accepted: set REDISCLI_AUTH to that of the user default"
		[ "$(date +%s)" -lt $deadline ] || fail "$state"
		sleep 0.2
	done
	fail "the server has ended"
}

# save waits for a snapshot that begins after this call. Unlike SAVE, BGSAVE lets the clients go on.
save() {
	while :; do
		reply=$(ask BGSAVE)
		case $reply in
		*'saving started'*) break ;;
		*'already in progress'* | *'child process'*) sleep 0.2 ;;
		*) fail "BGSAVE: $reply" ;;
		esac
	done
	while :; do
		read_state || fail "$state"
		state_has rdb_bgsave_in_progress:1 || break
		sleep 0.1
	done
	state_has rdb_last_bgsave_status:ok || fail "BGSAVE has failed, and the server's log says why"
}

find_server || exit 0
read_config /opt/bitnami/redis/etc/redis.conf
read_config /opt/bitnami/valkey/etc/valkey.conf
if sh -n -c ": $2" 2>/dev/null; then
	set +u
	eval "read_arguments $2"
	set -u
fi
[ "$appendonly" != yes ] || exit 0

client=$(command -v redis-cli || command -v valkey-cli) || fail "the image has neither redis-cli nor valkey-cli"
log_in
if state_has role:master && state_has rdb_changes_since_last_save:0; then
	: # the files have everything, and a volume that does not change needs no pause
elif ! state_has "${newline}loading:1"; then # a server that loads has accepted no write yet
	save
fi
echo snapshot
