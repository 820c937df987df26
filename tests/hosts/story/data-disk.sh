# Moves the engine's data to a disk of its own. The images stay with containerd, and go when its disk fills.
. tests/hosts/story/lib.sh

on n2 -n 'set -e
	apt-get update -q
	apt-get install -qy e2fsprogs
	systemctl stop docker.socket docker
	truncate -s 2G /data.disk
	mkfs.ext4 -q -d /var/lib/docker /data.disk
	echo /data.disk /var/lib/docker ext4 loop >>/etc/fstab
	mount /var/lib/docker
	systemctl start docker'
await says '^orch_disk_free_bytes.*data="images",path="/var/lib/containerd/' on n2 -n curl -fsS 10.77.0.2:9477/metrics

deploy old VERSION=5
orch stack rm old
has_image n2 5 || fail "the image has gone although the disk has room"
# shellcheck disable=SC2016
on n2 -n 'fallocate -l $(df -B1 --output=size,avail / | awk "NR == 2 {printf \"%.0f\", \$2 - \$1 * 0.15}") /filler'
await lacks_image n2 5
on n2 -n rm /filler
well
