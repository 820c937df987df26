#!/bin/sh
# The part of `orch cluster upgrade` that runs on a node. It needs no connection to the user's machine.
#
#   node.sh keep      copies the program and the package that are installed
#   node.sh upgrade   installs the new package, and puts the old one back unless the daemon becomes well
#   node.sh back      puts the old one back
#
# upgrade and back write the file "result": a line with the outcome, then the reason.
set -u
cd "$(dirname "$0")" || exit
. ./settings # program, format and install_package

# The limits, in seconds. Their sum must stay below the lease during an upgrade.
start_limit=30 well_limit=30
# A slow machine gets this much more time while one daemon responds and loads its programs. That daemon renews its lease.
load_limit=120
loading="the daemon has not finished its start"
steady=5
start_limit_file=/run/systemd/system/orch.service.d/upgrade.conf

daemon_pid() { systemctl show --value -p MainPID orch.service; }

# repack makes a .deb of the installed files. It leaves out /etc: dpkg would take the user's changes for the
# package's, and overwrite them later.
repack() {
	mkdir -p old/root/DEBIAN
	root=$PWD/old/root
	dpkg-query -L orch | while read -r file; do
		# The cp of Debian 12 (coreutils 9.1) looks for the parents of an absolute path in the working directory.
		case $file in /etc/*) ;; *) [ ! -f "$file" ] || (cd / && cp -p --parents "$file" "$root") ;; esac
	done
	dpkg-query -s orch | awk '/^[^ ]/ { drop = /^(Status|Config-Version|Conffiles):/ } !drop' >old/root/DEBIAN/control
	for script in $(dpkg-query --control-list orch | grep -E '^(pre|post)(inst|rm)$'); do
		dpkg-query --control-show orch "$script" >"old/root/DEBIAN/$script"
		chmod 755 "old/root/DEBIAN/$script"
	done
	dpkg-deb -Znone --build old/root old/orch.deb >/dev/null
	rm -r old/root
}

keep() {
	set -e
	rm -rf old result
	mkdir old
	install "/proc/$(daemon_pid)/exe" old/orch
	unit=$(systemctl show --value -p FragmentPath orch.service)
	cp "$unit" old/unit
	echo "$unit" >old/unit-path
	[ "$format" != deb ] || repack
}

# ask runs a command of the daemon's own program against the daemon.
ask() { timeout 10 "/proc/$(daemon_pid)/exe" --context default "$@"; }

# trouble prints why the daemon is not well, or nothing.
trouble() {
	info=$(ask info --format json 2>&1) || { echo "the daemon does not respond" && return; }
	has() { printf %s "$info" | grep -Eq "\"$1\": *$2"; }
	if has locked true; then
		printf '%s\n' "$unlock_key" | ask unlock 2>&1
		[ $? != 124 ] || { echo "$loading" && return; } # the daemon goes on after the timeout
		echo "the manager is locked"
	elif ! cmp -s "/proc/$(daemon_pid)/exe" "$program"; then
		echo "the daemon runs another program than $program"
	elif ! has '(nodes|attachments|inactive|leftBehind)' .; then
		echo "$loading"
	elif has noLeader true || ! has nodes '[1-9]'; then
		echo "the daemon reaches no leader"
	fi
}

# await_well waits until one process of the daemon has been well for some seconds, or prints why not.
await_well() {
	end=$(($(date +%s) + well_limit)) pid='' since=''
	latest=$((end + load_limit)) first=$(daemon_pid)
	while :; do
		why=$(trouble) now=$(date +%s) current=$(daemon_pid)
		if [ "$why" = "$loading" ] && [ "$current" = "$first" ]; then
			end=$((now + well_limit < latest ? now + well_limit : latest))
		fi
		if [ -n "$why" ] || [ "$current" != "$pid" ]; then
			[ "$now" -lt "$end" ] || { echo "${why:-the daemon restarts again and again}" && return 1; }
			pid=$current since=$now
		elif [ $((now - since)) -ge $steady ]; then
			return
		fi
		sleep 0.5
	done
}

restore_files() {
	unit=$(cat old/unit-path)
	cmp -s old/orch "$program" && cmp -s old/unit "$unit" && return
	install old/orch "$program.old" && mv -f "$program.old" "$program" && cp old/unit "$unit" &&
		systemctl daemon-reload && systemctl restart orch.service
}

restore_package() {
	[ "$format" = deb ] || return 0
	[ "$(dpkg-query -W -f '${Status} ${Version}' orch)" != "install ok installed $(dpkg-deb -f old/orch.deb Version)" ] || return 0
	for _ in $(seq 300); do
		said=$(dpkg --install old/orch.deb 2>&1) && return
		case $said in *lock*) sleep 2 ;; *) break ;; esac
	done
	echo "$said" | tail -n 5
	return 1
}

# back restores the files first, because dpkg may have to wait for its lock. It restores them again in case
# the package had another program than the daemon.
back() {
	restore_files
	if why=$(restore_package && restore_files 2>&1 && await_well); then
		finish "put back" "$1"
	else
		finish stuck "$1${1:+
}with the old version: $why"
	fi
}

upgrade() {
	began=$(date +%s)
	if ! install_package >install.log 2>&1; then
		why="the installation failed:
$(tail -n 6 install.log)"
	elif why=$(await_well); then
		finish upgraded ""
		return
	fi
	back "$why
$(journalctl -q -u orch.service --since "@$began" -n 6 -o cat)"
}

finish() { printf '%s\n%s\n' "$1" "$2" >result; }

if [ "$1" = keep ]; then
	keep
	exit
fi
unlock_key=$(cat /run/orch-upgrade.key 2>/dev/null)
rm -f /run/orch-upgrade.key result
mkdir -p "$(dirname $start_limit_file)"
printf '[Service]\nTimeoutStartSec=%s\n' $start_limit >$start_limit_file # a daemon that hangs must not use up the lease
"$1" ""
rm $start_limit_file
rmdir --ignore-fail-on-non-empty "$(dirname $start_limit_file)"
systemctl daemon-reload
cat result
