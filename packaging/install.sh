#!/bin/sh
# Installs orch with its manual, man pages, completions and systemd unit, or upgrades them. A daemon
# that runs is restarted, which neither containers nor their connections notice.
#
#   packaging/install.sh PATH-OF-ORCH
set -eu
umask 022 # all users read the manual
[ $# = 1 ] || { echo "usage: $0 PATH-OF-ORCH" >&2; exit 1; }
[ "$(id -u)" = 0 ] || { echo "install: needs root" >&2; exit 1; }
here=$(cd "$(dirname "$0")" && pwd)

# Before the program changes, which makes needrestart restart its services.
[ ! -d /etc/needrestart ] || install -D -m 0644 "$here/needrestart.conf" /etc/needrestart/conf.d/orch.conf

[ ! -d /etc/systemd ] || install -D -m 0644 "$here/networkd.network" /etc/systemd/network/00-orch.network
[ ! -d /etc/NetworkManager ] || install -D -m 0644 "$here/networkmanager.conf" /etc/NetworkManager/conf.d/orch.conf

# By a rename: a program that runs cannot be written to, and one that is started
# at this moment must be whole.
install -D -m 0755 "$1" /usr/local/bin/.orch.new
mv -f /usr/local/bin/.orch.new /usr/local/bin/orch
rm -rf /usr/local/share/doc/orch # another version has other pages
if [ -d "$here/share" ]; then # unpacked from a .tar.gz
	cp -r "$here/share" /usr/local/
else
	sh "$here/share.sh" /usr/local/bin/orch /usr/local/share
fi
[ -e /etc/default/orch ] || install -D -m 0644 "$here/orch.default" /etc/default/orch

if [ "$(cat /proc/1/comm)" != systemd ]; then
	echo "install: /usr/local/bin/orch is there; no systemd here, start \`orch daemon\` your own way"
	exit 0
fi
for unit in orch.service orch-vpn.target; do
	sed -e 's,/usr/bin/orch,/usr/local/bin/orch,' -e 's,/usr/share/doc,/usr/local/share/doc,' "$here/$unit" >"/etc/systemd/system/$unit"
done
for vpn in wg-quick openvpn openvpn-client openvpn-server nebula netbird tinc; do
	install -D -m 0644 "$here/vpn.conf" "/etc/systemd/system/$vpn@.service.d/orch.conf"
done
systemctl daemon-reload
nmcli general reload conf 2>/dev/null || true # see postinstall.sh
systemctl enable orch.service
systemctl restart orch.service
echo "install: the daemon runs; next: orch init, or orch join TOKEN@HOST:PORT"
