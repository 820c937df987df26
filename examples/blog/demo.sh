#!/bin/sh
# Shows orch on this machine: a cluster of three nodes, the blog deployed on it,
# its page fetched through every node, by port and by host name, a restart and a
# backup of its database, and a power cut that loses no post. `make demo` runs it after
# setup.sh. It starts afresh each time, also after a run
# that was ended half way, and leaves the cluster up.
#
# ORCH is the program (bin/orch), LAB the lab's name (lab).
set -eu

here=$(CDPATH= cd -- "$(dirname -- "$0")" && pwd)
repo=$(CDPATH= cd -- "$here/../.." && pwd)
cd "$repo"
ORCH=${ORCH:-bin/orch}
LAB=${LAB:-lab}

if [ "$LAB" = lab ]; then named=; else named=" --name $LAB"; fi
bold= plain=
if [ -t 1 ]; then
	bold=$(printf '\033[1m') plain=$(printf '\033[0m')
fi

heading() { printf '\n%s== %s%s\n\n' "$bold" "$*" "$plain"; }

# note explains output that looks like trouble, and quotes it. tests/docs fails for such output without a note.
note() { printf '\nNote: %s\n' "$*"; }

# lab and on show the command as one would type it, then run it.
lab() {
	echo "\$ $ORCH lab$named $*"
	"$ORCH" lab --name "$LAB" "$@"
}

on() {
	node=$1
	shift
	echo "\$ $ORCH lab$named exec $node -- $*"
	"$ORCH" lab --name "$LAB" exec "$node" -- "$@"
}

client() { "$ORCH" lab --name "$LAB" exec client -- "$@"; }

die() {
	echo "demo: $*" >&2
	exit 1
}

[ "$(id -u)" = 0 ] || die "the nodes are network namespaces, which needs root: use sudo"
[ -x "$ORCH" ] || die "$ORCH is not there; build it with make build"
command -v curl >/dev/null 2>&1 || die "install curl, then run this again"
"$here/images.sh" >/dev/null # after setup.sh, this has nothing to do

heading "A cluster of three nodes on this machine"
# What an earlier run left behind, whole or not, is in the way.
"$ORCH" lab --name "$LAB" down >/dev/null
lab up

heading "The blog, deployed from its compose file"
on n1 orch deploy -c examples/blog/compose.yaml blog
note '"only one machine has the data" is true so far. A backup and a second copy follow below.'
note '"orch-http" is the reverse proxy for blog.internal, which orch has added.'
echo
on n1 orch node ls
note '"IF LOST" is a forecast for each machine. "data-loss" marks the one with the posts.'
echo
on n1 orch service ls
echo
on n1 orch stack ps blog

heading "Every node answers, and the program sees who asks"
nodes=$("$ORCH" lab --name "$LAB" ls | awk '$2 ~ /^n[0-9]+$/ { print $2 "=" $3 }')
self=$("$ORCH" lab --name "$LAB" ls | awk '$2 == "client" { print $3 }')
field() { printf '%s' "$1" | sed -n "s/.*\"$2\":\"\([^\"]*\)\".*/\1/p"; }
echo "The client, outside the cluster, has the address $self."
for n in $nodes; do
	addr=${n#*=}
	answer=$(client curl -sS --fail --max-time 10 "http://$addr:8080/whoami") || die "no answer through ${n%%=*}"
	seen=$(field "$answer" client)
	printf '  through %s (%s): replica %s, version %s, asked by %s\n' \
		"${n%%=*}" "$addr" "$(field "$answer" replica)" "$(field "$answer" version)" "$seen"
	[ "$seen" = "$self" ] || die "the program saw $seen, not the client's address"
done

echo
echo "Of ten requests through each, on a new connection every time:"
answers=
for n in $nodes; do
	ten=$(client curl -sS --fail --max-time 30 -H 'Connection: close' "http://${n#*=}:8080/whoami?[1-10]") ||
		die "a request through ${n%%=*} was not answered"
	answers="$answers$ten
"
done
printf '%s' "$answers" | sed 's/.*"replica":"\([^"]*\)".*/\1/' | sort | uniq -c |
	while read -r count replica; do echo "  $count by replica $replica"; done

heading "HTTPS by host name, on every node"
on n1 orch http ls
echo
authority=$(mktemp)
trap 'rm -f "$authority"' EXIT
"$ORCH" lab --name "$LAB" exec n1 -- orch ca --http >"$authority"
for n in $nodes; do
	# --resolve instead of a DNS record. The front door redirects http to https.
	answer=$(client curl -sS --fail --max-time 10 --cacert "$authority" --resolve "blog.internal:80:${n#*=}" --resolve "blog.internal:443:${n#*=}" \
		--location -w ' from %{url_effective}' http://blog.internal/whoami) || die "blog.internal is not answered through ${n%%=*}"
	case $answer in *" from https://blog.internal/whoami") ;; *) die "not redirected to https through ${n%%=*}: $answer" ;; esac
	echo "  http://blog.internal through ${n%%=*}: redirected to https, replica $(field "$answer" replica)"
done

heading "A post made through one node is read through another"
first=${nodes%%
*}
last=${nodes##*
}
client curl -sS --fail --max-time 10 -o /dev/null -d 'title=Hello from the demo' -d 'text=Three replicas, one database.' \
	"http://${first#*=}:8080/posts" || die "the post was not taken through ${first%%=*}"
client curl -sS --fail --max-time 10 "http://${last#*=}:8080/" | grep -q 'Hello from the demo' ||
	die "the post does not show through ${last%%=*}"
echo "Posted through ${first%%=*}, read through ${last%%=*}."

heading "The database restarts, and no request fails"
statuses=$(mktemp)
trap 'rm -f "$authority" "$statuses" "$statuses.end"' EXIT
(
	while [ -e "$statuses" ] && [ ! -e "$statuses.end" ]; do
		client curl -s --max-time 20 -o /dev/null -w '%{http_code} %{time_total}\n' "http://${last#*=}:8080/" >>"$statuses" || true
		sleep 0.1
	done
) &
reader=$!
on n1 orch restart blog_db
: >"$statuses.end"
wait $reader
note 'The old database answers its open connections first: "its stop signal waits" for them. New clients wait for the new one.'
! grep -v '^200 ' "$statuses" >&2 || die "requests failed while the database restarted"
echo
echo "All $(wc -l <"$statuses") requests meanwhile were answered. The slowest took $(sort -k2 -n "$statuses" | awk 'END { printf "%.1f", $2 }') s."

heading "A backup of the database"
files="-c examples/blog/compose.yaml"
if command -v restic >/dev/null 2>&1; then
	echo "The store is a directory of the lab. A real one is on S3, SFTP or a file server."
	echo
	on n1 orch volume store create offsite "/var/lib/orch-lab/$LAB/backups"
	echo
	files="$files -c examples/blog/compose.backup.yaml"
	# shellcheck disable=SC2086 # several words
	on n1 orch deploy $files blog
	echo
	on n1 orch volume backup blog_posts
else
	note 'This part is skipped, because restic is not installed.'
fi

heading "The database survives its node"
node_with() {
	"$ORCH" lab --name "$LAB" exec n1 -- orch volume ls --filter state="$1" --format '{{.name}} {{.node}}' 2>/dev/null | sed -n 's/^blog_posts //p'
}
await_second_copy() {
	for _ in $(seq 240); do
		[ -z "$(node_with mirror)" ] || return 0
		sleep 0.5
	done
	die "the posts have no second copy"
}
# shellcheck disable=SC2086 # several words
if refusal=$("$ORCH" lab --name "$LAB" exec n1 -- orch deploy --plan $files -c examples/blog/compose.mirror.yaml blog 2>&1); then
	files="$files -c examples/blog/compose.mirror.yaml"
	on n1 orch deploy $files blog
	note 'The warning is expected. When a volume "becomes mirrored", its database restarts once, and the files are copied.'
	note 'As before, "its stop signal waits" if a connection to the database was in use a moment ago.'
	await_second_copy
	echo
	on n1 orch volume ls
	note 'The volume "blog_posts_plain" has the files from before the mirror. orch deletes no data by itself.'
	database=$(node_with current)
	survivor=$(echo "$nodes" | grep -v "^$database=" | head -n 1)
	patient="curl -sS --fail --max-time 2 --retry 60 --retry-delay 1 --retry-all-errors"
	client $patient -o /dev/null -d 'title=Just before the power cut' "http://${survivor#*=}:8080/posts" || die "the last post was not taken"
	echo
	echo "Now comes a power cut on $database, which runs the database."
	echo
	began=$(date +%s)
	lab kill "$database"
	page=$(client $patient "http://${survivor#*=}:8080/" 2>/dev/null) || die "the blog does not answer without $database"
	case $page in *'Just before the power cut'*) ;; *) die "the last post is missing without $database" ;; esac
	echo "After $(($(date +%s) - began)) s and no command, the blog shows the post from just before the power cut."
	echo
	lab start "$database"
	await_second_copy
	"$ORCH" lab --name "$LAB" exec "${survivor%%=*}" -- orch deploy $files blog >/dev/null # waits until everything runs
	on n1 orch volume ls
else
	note "This part is skipped, because this machine cannot mirror a volume: $refusal"
fi

heading "The cluster is up. What to try next"
cat <<EOF
  $ORCH lab$named exec n1 -- orch service scale blog_web=6
  $ORCH lab$named exec client -- curl -s http://${last#*=}:8080/whoami
  VERSION=2 $ORCH lab$named exec n1 -- orch deploy $files blog
  $ORCH lab$named exec n1 -- orch why blog_db
  $ORCH lab$named kill n3
  $ORCH lab$named exec n1 -- orch doctor
  $ORCH lab$named start n3

To deploy a compose file of your own, use any image of \`docker image ls\`, such as blog-web:1, blog-web:2 or blog-db:1:

  $ORCH lab$named exec n1 -- orch deploy -c YOUR.yaml NAME

Take it down with:

  $ORCH lab$named down
EOF
