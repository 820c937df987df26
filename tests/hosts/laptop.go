package main

import (
	"context"
	"fmt"
	"strings"
)

// The laptop is a machine like the others, without a Docker Engine. Its user is not root.
const laptopName = "laptop"

// sudoPassword is that of the user "careful" on each machine. The user "admin" needs none for sudo.
const sudoPassword = "open-sesame"

// equipLaptop gives the laptop a user with an SSH key, the program, and the repository's packages and examples.
func (s *site) equipLaptop(ctx context.Context) error {
	var hosts strings.Builder
	for _, m := range s.machines {
		fmt.Fprintf(&hosts, `%s %s\n`, m.addr, m.name)
	}
	_, err := s.laptop.run(ctx, `set -e
		printf '`+hosts.String()+`' >>/etc/hosts
		useradd -m -s /bin/bash me
		install -D -m 644 .ssh/authorized_keys ~me/.ssh/authorized_keys
		ssh-keygen -q -t ed25519 -N '' -f ~me/.ssh/id_ed25519
		touch ~me/.ssh/known_hosts
		chown -R me: ~me`)
	if err != nil {
		return err
	}
	return s.script(ctx, "push")
}

// admitLaptop lets the laptop's user log in as root, admin and careful. The machine gets a host key of
// its own, which the laptop knows.
func (m *machine) admitLaptop(ctx context.Context) error {
	key, err := m.site.user.run(ctx, "cat .ssh/id_ed25519.pub")
	if err != nil {
		return err
	}
	hostKey, err := m.run(ctx, `set -e
		echo '`+strings.TrimSpace(key)+`' >>.ssh/authorized_keys
		for user in admin careful; do
			useradd -m -s /bin/bash -G sudo $user
			install -D -m 644 .ssh/authorized_keys /home/$user/.ssh/authorized_keys
		done
		echo 'admin ALL=(ALL) NOPASSWD: ALL' >/etc/sudoers.d/admin
		echo careful:`+sudoPassword+` | chpasswd
		rm /etc/ssh/ssh_host_*
		ssh-keygen -q -t ed25519 -N '' -f /etc/ssh/ssh_host_ed25519_key
		systemctl restart ssh
		cat /etc/ssh/ssh_host_ed25519_key.pub`)
	if err != nil {
		return err
	}
	_, err = m.site.user.run(ctx, fmt.Sprintf(`flock .ssh -c "sed -i '/^%s,/d' .ssh/known_hosts; echo '%[1]s,%s %s' >>.ssh/known_hosts"`,
		m.name, m.addr, strings.TrimSpace(hostKey)))
	return err
}

// usage tells how to use the machines by hand.
func (s *site) usage() string {
	return fmt.Sprintf(`The machines are up. Ctrl-C removes them.

  %[1]s/on me ssh root@n1 hostname    a command of the laptop's user; without a command, a shell
  %[1]s/on n1 journalctl -u orch      a command of root on a machine, or on "laptop"
  %[1]s/push                          copy bin/orch, dist and examples to the laptop again

The laptop's key is accepted for root, for admin (sudo), and for careful (sudo with the password %[2]s).
`, s.work, sudoPassword)
}
