package main

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
)

// Scripts that describe a machine. Their output is compared before and after.
const (
	// traces lists what orch could leave on a machine. The files in /root are the test's.
	traces = `find / -xdev -name '*orch*' -not -path '/proc/*' -not -path '/var/log/*' -not -path '/root/*' -not -path '/var/cache/*'
		ls -A /run/orch /sys/fs/bpf 2>/dev/null | grep -v debug
		ip -o link | grep -v docker0 | sed 's/^[0-9]*: //; s/[@:].*//'
		ip rule; ip route | grep -v docker0; ip -6 rule
		docker ps -aq; docker volume ls -q; docker network ls -q --filter type=custom
		nft -s list ruleset | grep -i orch
		` + firewallRules + "\n"
	firewallRules = `ufw show added; firewall-cmd --list-all | grep -E 'port|rule|source'; true`
	// kernelSettings also change when a Docker Engine is installed.
	kernelSettings = "sysctl -a 2>/dev/null | grep -E '^net.ipv[46].*(forward|rp_filter|accept_local|route_localnet|reserved_ports)' | grep -v docker0\n"
	// installed lists the packages.
	installed = "dpkg-query -W\n"
	// containers lists the users' containers, and when they started.
	containers = `docker inspect -f '{{.Name}} {{.Id}} {{.State.StartedAt}} {{.State.Status}}' \
		$(docker ps -q --filter label=orch.role=task --filter label=orch.service=hello_web) \
		$(docker ps -q --filter label=orch.role=task --filter label=orch.service=names_web)`
)

// remember runs a script on all machines. It returns a check that the script still prints the same lines.
func (s *site) remember(ctx context.Context, script string) (unchanged func(m *machine) error, err error) {
	var lock sync.Mutex
	before := make(map[*machine]string)
	err = each(s.machines, func(m *machine) error {
		text, err := m.run(ctx, script)
		lock.Lock()
		defer lock.Unlock()
		before[m] = text
		return err
	})
	return func(m *machine) error {
		now, err := m.run(ctx, script)
		if more, gone := without(now, before[m]), without(before[m], now); err == nil && len(more)+len(gone) > 0 {
			return fmt.Errorf("%s has new: %q; gone: %q", m.name, more, gone)
		}
		return err
	}, err
}

// without returns the lines of a text that another does not have.
func without(text, other string) []string {
	have := strings.Split(other, "\n")
	return slices.DeleteFunc(strings.Split(text, "\n"), func(line string) bool { return slices.Contains(have, line) })
}

// tokenPattern is a join token for grep. The pattern does not match itself.
const tokenPattern = `'orch1-[[:alnum:]][^ ]*@'`

// watchTokens reads the process lists of the machines and the laptop five times a second. The returned function
// ends that. It fails if a list had a join token, or if the journal has one: sudo and systemd log their commands.
func (s *site) watchTokens(ctx context.Context) (found func() error, err error) {
	err = each(s.all(), func(m *machine) error {
		_, err := m.run(ctx, `cat >watch.sh <<-'END' && systemd-run --collect --unit watch sh /root/watch.sh
			while sleep 0.2 && [ -e "$0" ]; do grep -ahs `+tokenPattern+` /proc/[0-9]*/cmdline; done
			END`)
		return err
	})
	return func() error {
		return each(s.all(), func(m *machine) error {
			_, err := m.run(ctx, "systemctl is-active watch && rm watch.sh && ! journalctl --all | grep -a "+tokenPattern)
			return err
		})
	}, err
}
