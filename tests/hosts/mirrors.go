package main

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// diaryStack keeps its volume busy. Its last write comes two seconds after it is told to stop.
const diaryStack = `name: diary
services:
  writer:
    image: busybox:1
    command: [/busybox, sh, -c, 'trap "sleep 2; echo stopped >>/data/stops; exit" TERM; while sleep 0.2; do date >>/data/busy; done']
    volumes: [data:/data]
volumes:
  data:
    x-orch: {copies: 2, size: 400m}`

const (
	writer = "$(docker ps -q --filter label=orch.role=task --filter label=orch.service=diary_writer)"
	// mirrorUnits prints the units of a machine's copies, and the writer's container.
	mirrorUnits = "systemctl show -p Id,MainPID 'orch-mirror-*'; echo " + writer
	imageDir    = "/var/lib/orch/mirrors/diary_data"
)

// diary is a mirrored volume, in which the test notes each event.
type diary struct {
	*trial
	primary, second *machine
	entries         string
}

// mirrors takes a mirrored volume through what only systemd and packages do. The lab has neither.
func (t *trial) mirrors(ctx context.Context) error {
	if _, err := t.typeIn(ctx, "orch cluster create root@n1 root@n2 root@n3"); err != nil {
		return err
	}
	t.check("the set-up installs the engine of mirrors", func(m *machine) error {
		_, err := m.run(ctx, "command -v qemu-storage-daemon && command -v nbdfuse && command -v mkfs.xfs")
		return err
	})
	_, err := t.machines[0].run(ctx, `apt-get download -q busybox-static && dpkg-deb -x busybox-static_*.deb busybox &&
		tar -C "$(dirname "$(find busybox -path '*bin/busybox')")" -c busybox | docker import - busybox:1`)
	if err != nil {
		return err
	}
	if _, err := t.user.run(ctx, "orch deploy -c - <<'END'\n"+diaryStack+"\nEND"); err != nil {
		return err
	}
	d := &diary{trial: t}
	for _, event := range []struct {
		name   string
		happen func(context.Context) error
	}{
		{"each copy has a unit", d.haveUnits},
		{"a new package restarts no copy and no task", d.reinstall},
		{"needrestart restarts no copy and no task", d.needrestart},
		{"the volume survives a restart of the primary's engine", d.onPrimary("systemctl restart docker")},
		{"the volume survives the kill of the primary's unit", d.onPrimary("systemctl kill --kill-who=main -s KILL 'orch-mirror-*'")},
		{"a reboot of the primary stops the task before the mirror", d.rebootPrimary},
		{"the volume survives a reboot of the second", func(ctx context.Context) error { return d.second.reboot(ctx) }},
		{"the volume survives a reboot of all machines", func(ctx context.Context) error {
			return each(t.machines, func(m *machine) error { return m.reboot(ctx) })
		}},
	} {
		if err := d.write(ctx, event.name); err != nil {
			return err
		}
		t.verdict(event.name, errors.Join(event.happen(ctx), d.settle(ctx)))
	}
	t.verdict("both copies can be opened after the removal of orch", d.outlivesOrch(ctx))
	return nil
}

// settle waits for two current copies, and for a task that has all entries.
func (d *diary) settle(ctx context.Context) error {
	const copies = `orch volume ls --format '{{.name}} {{.state}} {{.node}}' | awk '$1 == "diary_data" { on[$2] = $3 }
		END { print on["current"], on["mirror"]; exit !(on["current"] && on["mirror"]) }'`
	const entries = "docker exec " + writer + " /busybox sh -c 'echo begin; cat /data/diary; echo end'"
	// The record can be older than the event, so the task has to answer first.
	read := fmt.Sprintf(`both=$(%s) && ssh root@${both%% *} %s && sleep 3 && [ "$both" = "$(%[1]s)" ] && echo "$both" >copies`, copies, quoted(entries))
	if err := d.user.await(ctx, "begin\n"+d.entries+"end\n", read); err != nil {
		return err
	}
	printed, err := d.user.run(ctx, "cat copies")
	if err != nil {
		return err
	}
	primary, second, _ := strings.Cut(strings.TrimSpace(printed), " ")
	d.primary, d.second = d.named(primary), d.named(second)
	return nil
}

func quoted(command string) string { return "'" + strings.ReplaceAll(command, "'", `'\''`) + "'" }

func (s *site) named(name string) *machine {
	return s.machines[slices.IndexFunc(s.machines, func(m *machine) bool { return m.name == name })]
}

// write adds an entry, and does not flush it.
func (d *diary) write(ctx context.Context, entry string) error {
	if err := d.settle(ctx); err != nil {
		return err
	}
	d.entries += entry + "\n"
	_, err := d.primary.run(ctx, "docker exec "+writer+" /busybox sh -c "+quoted("echo "+quoted(entry)+" >>/data/diary"))
	return err
}

func (d *diary) onPrimary(command string) func(context.Context) error {
	return func(ctx context.Context) error {
		_, err := d.primary.run(ctx, command)
		return err
	}
}

func (d *diary) haveUnits(ctx context.Context) error {
	return each([]*machine{d.primary, d.second}, func(m *machine) error {
		_, err := m.run(ctx, "grep orch-mirror- /proc/$(pgrep -o qemu-storage)/cgroup")
		return err
	})
}

// reinstall replaces the program and restarts the daemon, on one machine after the other, as an upgrade does.
func (d *diary) reinstall(ctx context.Context) error {
	same, err := d.remember(ctx, mirrorUnits)
	for _, m := range d.machines {
		if err == nil {
			_, err = d.user.run(ctx, fmt.Sprintf("scp dist/orch_*_amd64.deb root@%s: && ssh root@%[1]s 'dpkg -i orch_*.deb && systemctl restart orch'", m.name))
		}
		if err == nil {
			err = d.user.await(ctx, "3\n", "orch node ls | grep -c ' ready '")
		}
	}
	if err != nil {
		return err
	}
	return errors.Join(d.settle(ctx), each(d.machines, same))
}

//go:embed needrestart.sh
var needrestartScript string

// needrestart follows reinstall, which has replaced the program of the copies' units.
func (d *diary) needrestart(ctx context.Context) error {
	same, err := d.remember(ctx, mirrorUnits)
	if err != nil {
		return err
	}
	err = each([]*machine{d.primary, d.second}, func(m *machine) error {
		const install = "DEBIAN_FRONTEND=noninteractive NEEDRESTART_SUSPEND=1 apt-get install -qy --no-install-recommends needrestart"
		_, err := m.run(ctx, install+" && sh -c "+quoted(needrestartScript))
		return err
	})
	if err != nil {
		return err
	}
	if err := d.settle(ctx); err != nil {
		return err
	}
	return each(d.machines, same)
}

func (d *diary) rebootPrimary(ctx context.Context) error {
	const inTask = "docker exec " + writer + " /busybox "
	if _, err := d.primary.run(ctx, inTask+"rm -f /data/stops"); err != nil {
		return err
	}
	if err := errors.Join(d.primary.reboot(ctx), d.settle(ctx)); err != nil {
		return err
	}
	_, err := d.primary.run(ctx, inTask+"grep stopped /data/stops")
	return err
}

// outlivesOrch removes orch but not the volume, and opens the copies as the guide says.
func (d *diary) outlivesOrch(ctx context.Context) error {
	if _, err := d.user.run(ctx, "orch stack rm diary"); err != nil {
		return err
	}
	err := each(d.machines, func(m *machine) error {
		_, err := m.run(ctx, "orch leave --purge --force && apt-get purge -y orch && ! pgrep qemu-storage")
		return err
	})
	return errors.Join(err, each([]*machine{d.primary, d.second}, func(m *machine) error {
		read, err := m.run(ctx, `set -e; cd `+imageDir+`
			cp --sparse=always disk.img /srv/rescue.img
			mount -o loop,nouuid /srv/rescue.img /mnt
			cat /mnt/_data/diary
			umount /mnt`)
		if err == nil && read != d.entries {
			err = fmt.Errorf("the copy on %s has %q, want %q", m.name, read, d.entries)
		}
		return err
	}))
}
