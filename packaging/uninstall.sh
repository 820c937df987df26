#!/bin/sh
# Removes what install.sh has installed. The node's state and its settings stay.
set -eu
[ "$(id -u)" = 0 ] || { echo "uninstall: needs root" >&2; exit 1; }

if [ -e /etc/systemd/system/orch.service ]; then
	[ ! -d /run/systemd/system ] || systemctl disable --now orch.service
	[ ! -d /run/systemd/system ] || systemctl stop orch-vpn.target || true # an older version has none
	rm -f /etc/systemd/system/orch.service /etc/systemd/system/orch-vpn.target
	for file in /etc/systemd/system/*@.service.d/orch.conf; do
		if grep -qs 'See orch-vpn.target' "$file"; then
			rm "$file"
			rmdir --ignore-fail-on-non-empty "${file%/*}"
		fi
	done
	[ ! -d /run/systemd/system ] || systemctl daemon-reload
fi
rm -f /run/orch/docker.sock /run/orch/docker.sock.holder # ends the process that holds the socket
rm -f /etc/needrestart/conf.d/orch.conf /etc/systemd/network/00-orch.network /etc/NetworkManager/conf.d/orch.conf
share=/usr/local/share
rm -f /usr/local/bin/orch "$share"/man/man1/orch.1.gz "$share"/man/man1/orch-*.1.gz \
	"$share/bash-completion/completions/orch" "$share/zsh/site-functions/_orch" "$share/fish/vendor_completions.d/orch.fish"
rm -rf "$share/orch" "$share/doc/orch"
echo "uninstall: /var/lib/orch and /etc/default/orch stay"
