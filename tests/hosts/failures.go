package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
)

// failures checks what the laptop's commands do when machines or connections are not as they should be.
func (t *trial) failures(ctx context.Context) error {
	if err := errors.Join(t.forgetClusters(ctx), t.unfitMachines(ctx)); err != nil {
		return err
	}
	tokens, err := t.watchTokens(ctx)
	if err != nil {
		return err
	}
	defer func() { t.verdict("no process list or journal shows a token, with sudo", tokens()) }()
	if err := t.brokenConnection(ctx); err != nil {
		return err
	}
	return t.otherCluster(ctx)
}

// unfitMachines checks that one unfit machine keeps the command from changing any.
func (t *trial) unfitMachines(ctx context.Context) error {
	const oldKernel = `mkdir -p /run/systemd/system/ssh.service.d
		printf '[Service]\nExecStart=\nExecStart=setarch --uname-2.6 /usr/sbin/sshd -D\n' >/run/systemd/system/ssh.service.d/old.conf`
	const restartSSH = "; systemctl daemon-reload && systemctl restart ssh"
	unchanged, err := t.remember(ctx, traces+kernelSettings+installed)
	if err != nil {
		return err
	}
	last := t.machines[2]
	for _, c := range []struct{ name, spoil, mend, message string }{
		{"a wrong key", "mv ~admin/.ssh ~admin/away", "mv ~admin/away ~admin/.ssh", "refused the login"},
		{"an unreachable machine", "ip route add blackhole " + t.laptop.addr, "ip route del " + t.laptop.addr, "unreachable"},
		{"a kernel that is too old", oldKernel + restartSSH, "rm -r /run/systemd/system/ssh.service.d" + restartSSH, "5.10"},
	} {
		if _, err := last.run(ctx, c.spoil); err != nil {
			return err
		}
		refused := t.refuses(ctx, "orch cluster create --yes root@n1 root@n2 admin@n3", "admin@n3", c.message)
		if _, err := last.run(ctx, c.mend); err != nil {
			return err
		}
		t.check(c.name+" gets a message, and nothing changes", func(m *machine) error { return errors.Join(refused, unchanged(m)) })
	}
	return nil
}

// brokenConnection makes a cluster of n1 and n2, with sudo and n1 as the jump host of n2. The connection to n2 breaks
// while dpkg runs there.
func (t *trial) brokenConnection(ctx context.Context) error {
	const create = "orch cluster create careful@n1 admin@behind"
	const cut = `printf 'DPkg::Pre-Invoke {"rm /etc/apt/apt.conf.d/cut; pkill -KILL -u admin ^sshd; true";};\n' >/etc/apt/apt.conf.d/cut`
	behind := t.machines[1]
	_, err := t.user.run(ctx, `printf 'Host behind\n\tHostName `+behind.addr+`\n\tProxyJump admin@n1\n' >.ssh/config`)
	if err != nil {
		return err
	}
	if _, err := behind.run(ctx, cut); err != nil {
		return err
	}
	if err := t.refuses(ctx, create, "admin@behind", "connection broke", "again"); err != nil {
		return err
	}
	t.verdict("a connection that breaks gets a message, and dpkg finishes",
		behind.await(ctx, "", `! pgrep -x 'apt-get|dpkg' && [ -z "$(dpkg --audit)" ] && docker version`))
	_, err = t.typeIn(ctx, create)
	t.verdict("the repeated command finishes, with sudo and a jump host", errors.Join(err, t.hasNodes(ctx, "n1 manager", "n2 worker")))
	return err
}

// otherCluster checks that n3 is refused while it is a cluster of its own, and is added after it has left.
func (t *trial) otherCluster(ctx context.Context) error {
	const elsewhere = "HOME=$HOME/other "
	if _, err := t.typeIn(ctx, elsewhere+"orch cluster create root@n3"); err != nil {
		return err
	}
	unchanged, err := t.remember(ctx, installed+firewallRules+"; grep -o 'clusterID[^,]*' /var/lib/orch/node.json")
	if err != nil {
		return err
	}
	refused := errors.Join(
		t.refuses(ctx, "orch node add --yes root@n3", "root@n3", "orch leave"),
		t.refuses(ctx, "orch cluster create --yes careful@n1 admin@behind root@n3", "root@n3", "orch leave"))
	t.check("a machine of another cluster gets a message, and nothing changes", func(m *machine) error { return errors.Join(refused, unchanged(m)) })

	if _, err := t.machines[2].run(ctx, "orch leave --purge --force"); err != nil {
		return err
	}
	_, err = t.typeIn(ctx, "orch node add root@n3")
	t.verdict("`orch node add` grows to three managers", errors.Join(err, t.hasNodes(ctx, "n1 manager", "n2 manager", "n3 manager")))
	return nil
}

// hasNodes checks the names and roles of the ready nodes in the laptop's cluster.
func (t *trial) hasNodes(ctx context.Context, want ...string) error {
	printed, err := t.user.run(ctx, `orch node ls | awk '/ ready / { print $2, $3 }' | sort`)
	if err == nil && printed != strings.Join(want, "\n")+"\n" {
		return fmt.Errorf("the nodes are %q, want %q", printed, want)
	}
	return err
}
