# Restarts all Docker Engines at once, as unattended upgrades do. That stops their containers.
. tests/hosts/story/lib.sh

restarts=()
for n in "${nodes[@]}"; do
	on "$n" -n systemctl restart containerd docker &
	restarts+=($!)
done
for restart in "${restarts[@]}"; do wait "$restart"; done
well
