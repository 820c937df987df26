# Runs needrestart as Ubuntu's automatic updates do, after the programs of the units orch-mirror-* have been replaced.
# It fails if one of them is restarted.
set -eu
rule=/etc/needrestart/conf.d/orch.conf
pid() { systemctl show -p MainPID --value "$1"; }

# outdated starts a unit with the properties of a unit of version 0.4, and replaces its program.
outdated() {
	cp /usr/bin/sleep "/srv/$1"
	systemd-run --quiet --collect --unit "$1" -p Type=exec "/srv/$1" 1h
	cp --remove-destination /usr/bin/sleep "/srv/$1"
}

# spares fails if needrestart changes a mirror's unit, or leaves a new unit with the given name as it is.
spares() {
	outdated "$1"
	control=$(pid "$1") before=$(pid 'orch-mirror-*')
	[ -n "$before" ]
	needrestart -l -r a
	[ "$(pid 'orch-mirror-*')" = "$before" ]
	[ "$(pid "$1")" != "$control" ]
	systemctl stop "$1"
	rm "/srv/$1"
}

# The package's rule spares the units of an earlier version.
outdated orch-mirror-earlier
spares control-1
systemctl stop orch-mirror-earlier
rm /srv/orch-mirror-earlier

# The units of this version need no rule.
mv $rule /srv/rule
trap 'mv /srv/rule $rule' EXIT
spares control-2
