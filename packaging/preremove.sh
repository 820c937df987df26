#!/bin/sh
# Before the files of the package go. The argument is the package manager's: dpkg says
# "remove" and "upgrade", rpm how many versions stay.
set -e
case $1 in
remove | 0) ;;
*) exit 0 ;; # an upgrade, after which the daemon is restarted
esac
[ ! -d /run/systemd/system ] || systemctl disable --now orch.service
[ ! -d /run/systemd/system ] || systemctl stop orch-vpn.target
rm -f /run/orch/docker.sock /run/orch/docker.sock.holder # ends the process that holds the socket
