# Restarts systemd-networkd, as an upgrade of systemd does. It removes addresses, routes and rules that it does not know.
. tests/hosts/story/lib.sh

before=$(tasks_of blog_db blog_web hello_web)
for n in "${nodes[@]}"; do
	on "$n" -n 'systemctl restart systemd-networkd && networkctl reconfigure ens3'
done
well
[ "$(tasks_of blog_db blog_web hello_web)" = "$before" ] || fail "tasks were replaced"
await orch doctor
