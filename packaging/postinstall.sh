#!/bin/sh
# After the files of the package are there. A new installation starts nothing. An
# upgrade restarts the daemon if it runs, which tasks and connections do not notice.
set -e
[ -d /run/systemd/system ] || exit 0
systemctl daemon-reload
# This changes no connection. systemd-networkd is not reloaded, because it might configure the uplink again.
nmcli general reload conf 2>/dev/null || true
systemctl try-restart orch.service
