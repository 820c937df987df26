package main

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

// traces lists what orch could leave on a machine. Its packages and docs are the test's.
const traces = `find / -xdev -name '*orch*' -not -path '/proc/*' -not -path '/var/log/*' -not -path '/root/*' -not -path '/var/cache/*'
	ls -A /run/orch /sys/fs/bpf 2>/dev/null | grep -v debug
	ip -o link | grep -v docker0 | sed 's/^[0-9]*: //; s/[@:].*//'
	ip rule; ip route; ip -6 rule
	docker ps -aq; docker network ls -q --filter type=custom; docker volume ls -q
	nft -s list ruleset | grep -i orch
	sysctl -a 2>/dev/null | grep -E '^net.ipv[46].*(forward|rp_filter|accept_local|route_localnet|reserved_ports)' | grep -v docker0
	true`

// reboot restarts the machine, and returns when it answers again.
func (m *machine) reboot(ctx context.Context) error {
	const which = "cat /proc/sys/kernel/random/boot_id"
	before, err := m.run(ctx, which)
	if err != nil {
		return err
	}
	_, _ = m.run(ctx, "systemctl reboot") // the connection may break before it returns
	return m.await(ctx, "", fmt.Sprintf(`[ "$(%s)" != %s ] && docker version`, which, strings.TrimSpace(before)))
}

// answers checks that the published port of the README's example answers on the machine, and that
// the containers see the client's address.
func (m *machine) answers(ctx context.Context) error {
	return m.site.ask(ctx, "20", nil, m)
}

// remove follows the docs to remove orch, and checks that nothing of it is left.
func (t *trial) remove(ctx context.Context) error {
	steps, err := readSteps("docs/guides/get-started.md", "orch leave --purge")
	if err != nil {
		return err
	}
	steps[0].command += " names"
	if err := t.follow(ctx, steps); err != nil {
		return err
	}
	return t.check("removal leaves nothing", func(m *machine) error {
		left, err := m.run(ctx, traces)
		if err != nil {
			return err
		}
		if more, gone := without(left, t.clean[m.name]), without(t.clean[m.name], left); len(more)+len(gone) > 0 {
			return fmt.Errorf("left: %q; gone: %q", more, gone)
		}
		return nil
	})
}

// without returns the lines of a text that another does not have.
func without(text, other string) []string {
	have := strings.Split(other, "\n")
	return slices.DeleteFunc(strings.Split(text, "\n"), func(line string) bool { return slices.Contains(have, line) })
}

// installRelease puts a package with the program and the unit of an earlier version on the machines.
// The daemon uses TC, because release 71dcfa0 interrupts TCP connections with XDP on virtio cards.
func (t *trial) installRelease(ctx context.Context, opt options) error {
	const script = `
		mkdir "$WORK/source" "$WORK/package"
		if [ ! -e "$PROGRAM" ]; then
			git archive "$COMMIT" | tar -x -C "$WORK/source"
			(cd "$WORK/source" && CGO_ENABLED=0 go build -trimpath -buildvcs=false -ldflags "-s -w -X main.version=$COMMIT" -o "$WORK/orch" ./cmd/orch)
			mv "$WORK/orch" "$PROGRAM"
		fi
		dpkg-deb -R dist/orch_*_amd64.deb "$WORK/package"
		cp "$PROGRAM" "$WORK/package/usr/bin/orch"
		git show "$COMMIT:packaging/orch.service" | sed 's,/usr/local/bin/orch daemon,/usr/bin/orch daemon --datapath tc,' >"$WORK/package/usr/lib/systemd/system/orch.service"
		sed -i "s/^Version:.*/Version: 0~0.$COMMIT/" "$WORK/package/DEBIAN/control"
		dpkg-deb -Zgzip -b "$WORK/package" "$WORK/orch_0_amd64.deb"
		rm -rf "$WORK/source" "$WORK/package"
		for host in n1 n2 n3; do
			ip netns exec "$NET" ssh -F "$WORK/ssh_config" $host 'rm orch_*.deb'
			"$WORK/scp" "$WORK/orch_0_amd64.deb" $host:
		done`
	return t.site.script(ctx, script, "COMMIT="+opt.release, "PROGRAM="+filepath.Join(opt.cache, "orch-"+opt.release))
}

// upgrade installs this version's package on one machine after the other while clients ask all.
func (t *trial) upgrade(ctx context.Context) error {
	if err := t.site.script(ctx, `for host in n1 n2 n3; do "$WORK/scp" dist/orch_*_amd64.deb $host:new.deb; done`); err != nil {
		return err
	}
	upgraded := make(map[string]error)
	lost := t.site.ask(ctx, "0", func() {
		for _, m := range t.site.machines {
			_, err := m.run(ctx, "apt install -y ./new.deb")
			upgraded[m.name] = errors.Join(err, m.await(ctx, "", "orch info"))
		}
	}, t.site.machines...)
	return errors.Join(lost, t.check("an upgrade from the last release under load loses no request", func(m *machine) error {
		if lost != nil {
			return errors.New("requests failed")
		}
		return upgraded[m.name]
	}))
}

// script runs a shell script on this machine, which finds the site in its environment.
func (s *site) script(ctx context.Context, script string, env ...string) error {
	cmd := exec.CommandContext(ctx, "sh", "-euc", script)
	cmd.Env = append(s.environment(), env...)
	_, err := output(cmd)
	return err
}
