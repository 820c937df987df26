# Deploys five versions. The oldest images go by command, and then by themselves.
. tests/hosts/story/lib.sh

contents() { on "$1" -n 'ctr -n moby images ls -q | wc -l'; }

node=n2
for version in 3 4 5 6; do
	deploy old VERSION=$version
done
has_image $node 3 || fail "$node has not got the image"
before=$(contents $node)
await says whoami orch image prune --plan
orch image prune
lacks_image $node 3 || fail "the oldest image has stayed"
has_image $node 4 || fail "an image of the last three releases has gone"
[ "$(contents $node)" -lt "$before" ] || fail "containerd has kept the image"

orch stack rm old
on $node -n "echo 'ORCH_OPTS=\"--image-max-age 1m\"' >>/etc/default/orch && systemctl restart orch"
await lacks_image $node 4
await lacks_image $node 6
has_image $node 1 || fail "the image of a service has gone"
on $node -n "sed -i '\$d' /etc/default/orch && systemctl restart orch"
well
