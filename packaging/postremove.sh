#!/bin/sh
# After the files of the package are gone. Only dpkg's purge removes the node's state:
# its identity and, on a manager, the cluster's. Mirrored volumes stay, like the engine's.
set -e
if [ "$1" = purge ] && [ -d /var/lib/orch ]; then
	find /var/lib/orch/ -mindepth 1 -maxdepth 1 ! -name mirrors -exec rm -rf {} +
	rmdir /var/lib/orch/mirrors 2>/dev/null || true
	rmdir /var/lib/orch 2>/dev/null || true
fi
[ "$1" != purge ] || rm -rf /run/orch
[ ! -d /run/systemd/system ] || systemctl daemon-reload
