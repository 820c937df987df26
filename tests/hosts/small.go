package main

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/orch-dev/orch/pkg/base/hostneeds"
	"github.com/orch-dev/orch/pkg/base/wait"
)

// smallMemory is the memory of each machine in the part small, in MiB.
const smallMemory = 1024

// mirroredBlog follows the README's compose file. A new RELEASE replaces both tasks.
const mirroredBlog = `services:
  web:
    environment: {RELEASE: "${RELEASE}"}
    healthcheck: {interval: 15s, timeout: 1m, start_period: 15m} # the machines may be emulated
  db:
    environment: {RELEASE: "${RELEASE}"}
    healthcheck: {interval: 15s, timeout: 1m, start_period: 15m} # the machines may be emulated
volumes:
  files: {x-orch: {copies: 2, size: 1g, flush: self, backup: {to: offsite}}}
  db: {x-orch: {copies: 2, size: 1g, flush: self, backup: {to: offsite}}}`

// watchMemory writes the least available memory so far to /run/least-memory, in KiB. It looks twice a second.
const watchMemory = `cat >watch-memory.sh <<-'END' && systemd-run --collect --unit watch-memory sh /root/watch-memory.sh
	while sleep 0.5; do
		while read -r name now _ && [ "$name" != MemAvailable: ]; do :; done </proc/meminfo
		[ "$now" -gt "${least:=$now}" ] || echo "$((least = now))" >>/run/least-memory
	done
	END`

// small takes the README's blog, with mirrored volumes, through an update and a backup on machines of 1 GB without swap.
// Containers only try the steps: they have this machine's memory.
func (t *trial) small(ctx context.Context) error {
	if !t.containers {
		t.check("the machine has at most 1 GB, and no swap", func(m *machine) error {
			_, err := m.run(ctx, fmt.Sprintf(`awk '{ print } /^MemTotal/ && $2 > %d || /^SwapTotal/ && $2 > 0 { exit 1 }' /proc/meminfo`, smallMemory<<10))
			return err
		})
	}
	err := each(t.machines, func(m *machine) error {
		_, err := m.run(ctx, watchMemory)
		return err
	})
	if err != nil {
		return err
	}
	err = t.runSmallBlog(ctx)
	if !t.containers { // also after a failure, which the memory may explain
		t.checkMemory(ctx)
	}
	return err
}

func (t *trial) runSmallBlog(ctx context.Context) error {
	if err := t.createSmall(ctx); err != nil {
		return err
	}
	if err := t.deployMirrored(ctx, 1); err != nil {
		return err
	}
	a, err := t.newAuthor(ctx)
	if err != nil {
		return err
	}
	writing, stop := context.WithCancel(ctx)
	var writer sync.WaitGroup
	defer writer.Wait()
	defer stop()
	writer.Go(func() { a.writeSlowly(writing) })
	for _, event := range []struct {
		name   string
		happen func() error
	}{
		{"the mirrored blog takes comments", func() error { return nil }},
		{"it takes comments after an update of both services", func() error { return t.updateMirrored(ctx) }},
		{"it takes comments after a backup of both volumes", func() error {
			_, err := t.typeIn(ctx, "orch volume backup blog_db blog_files && orch volume backups blog_db && orch volume backups blog_files")
			return err
		}},
	} {
		if err := event.happen(); err != nil {
			return err
		}
		t.verdict(event.name, t.awaitComment(ctx, a))
	}
	stop()
	t.verdict("both volumes have two current copies", t.awaitMirrors(ctx))
	t.verdict("no acknowledged comment or upload is lost", a.verify(ctx))
	return nil
}

// createSmall makes the cluster, with a store and an address. The disks have the blog's images.
func (t *trial) createSmall(ctx context.Context) error {
	plan, err := t.setUpSmall(ctx)
	if err != nil {
		return err
	}
	if !t.containers {
		flag := fmt.Sprint("--max-flows ", hostneeds.MaxFlows(smallMemory<<20))
		t.check("the set-up says that it sets "+flag+", and the daemon has it", func(m *machine) error {
			if !strings.Contains(plan, "set "+flag) {
				return errors.New("the plan does not name the flag")
			}
			_, err := m.run(ctx, "ps -o args= -p $(systemctl show --value -p MainPID orch) | grep -e '"+flag+"'")
			return err
		})
	}
	if err := t.serveStoreAndWeb(); err != nil {
		return err
	}
	for _, command := range []string{
		"orch volume store create offsite s3://BUCKET/small",
		"orch address add 192.0.2.10",
	} {
		if _, err := t.typeIn(ctx, readersValues.Replace(command)); err != nil {
			return err
		}
	}
	_, err = t.user.run(ctx, "cat >mirrored.yaml <<'END'\n"+mirroredBlog+"\nEND")
	return err
}

// setUpSmall makes three managers, and returns what the commands have printed. Emulated managers would miss the default
// timeouts even with slow clocks, so the timeouts are raised before the others join.
func (t *trial) setUpSmall(ctx context.Context) (string, error) {
	printed, err := t.typeIn(ctx, "orch cluster create --yes root@n1 && orch cluster update --election-timeout 2s --lease 45s && "+
		"orch node add --yes root@n2 root@n3")
	if err != nil {
		return printed, err
	}
	return printed, t.hasNodes(ctx, "n1 manager", "n2 manager", "n3 manager")
}

func (t *trial) deployMirrored(ctx context.Context, release int) error {
	_, err := t.typeIn(ctx, fmt.Sprintf("RELEASE=%d orch deploy --timeout %v -c examples/wordpress/compose.yaml -c mirrored.yaml", release, t.patience))
	if err != nil {
		return err
	}
	return t.awaitMirrors(ctx)
}

func (t *trial) updateMirrored(ctx context.Context) error {
	if err := t.deployMirrored(ctx, 2); err != nil {
		return err
	}
	_, err := t.user.run(ctx, "for service in blog_web blog_db; do orch exec $service env </dev/null | grep -x RELEASE=2 || exit; done")
	return err
}

// awaitMirrors waits until both volumes have a current second copy. It asks seldom, which spares emulated machines.
func (t *trial) awaitMirrors(ctx context.Context) error {
	return t.user.await(ctx, "", `[ "$(orch volume ls --format '{{.name}} {{.state}}' | grep -cE '^blog_(db|files) (current|mirror)$')" = 4 ] || { sleep 10; orch volume ls; false; }`)
}

// awaitComment waits until the blog acknowledges another comment.
func (t *trial) awaitComment(ctx context.Context, a *author) error {
	ctx, cancel := context.WithTimeout(ctx, t.patience)
	defer cancel()
	since := time.Now()
	if !wait.Poll(ctx, time.Second, func() bool { return len(a.acknowledged(since)) > 0 }) {
		return errors.New("the blog takes no comments")
	}
	return nil
}

// checkMemory reads each kernel's count of OOM kills, which includes those at a cgroup's limit.
func (t *trial) checkMemory(ctx context.Context) {
	var least []string
	for _, m := range t.machines {
		text, _ := m.run(ctx, "tail -n 1 /run/least-memory")
		if kibibytes, err := strconv.Atoi(strings.TrimSpace(text)); err == nil {
			least = append(least, strconv.Itoa(kibibytes>>10))
		} else {
			least = append(least, "unknown")
		}
	}
	t.check(fmt.Sprintf("no OOM kill (least available memory: %s MiB)", strings.Join(least, ", ")), func(m *machine) error {
		_, err := m.run(ctx, "grep -x 'oom_kill 0' /proc/vmstat || { grep oom_kill /proc/vmstat; dmesg | grep -i 'killed process'; false; }")
		return err
	})
}
