package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/orch-dev/orch/pkg/base/wait"
)

const (
	// mostFixes is the number of commands after the deploy that may be needed to protect the blog.
	mostFixes = 7
	// outageAim is for a whole `orch cluster reboot`. A longer outage is printed, and does not fail.
	outageAim = 15 * time.Second

	dbContainer = "$(docker ps -q --filter label=orch.role=task --filter label=orch.service=blog_db)"
	helloURL    = "http://" + floatingAddress + ":8080"
)

// readersValues replaces the README's examples by what this site has.
var readersValues = strings.NewReplacer(
	"orch volume store create", "AWS_ACCESS_KEY_ID=night AWS_SECRET_ACCESS_KEY=only-for-tests orch volume store create",
	"s3://BUCKET", "s3:http://"+storeAddr+"/backups",
	"192.0.2.10", floatingAddress,
	"https://hooks.example.com/...", "http://"+webAddr+"/notify",
)

// night is the README's blog with an author who keeps writing.
type night struct {
	*trial
	author *author
}

// patchNight protects the README's blog as the README says, and takes it through reboots and power cuts.
func (t *trial) patchNight(ctx context.Context) (err error) {
	n := &night{trial: t}
	if err := n.protectBlog(ctx); err != nil {
		return err
	}
	if n.author, err = t.newAuthor(ctx); err != nil {
		return err
	}
	var writing sync.WaitGroup
	defer writing.Wait()
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	writing.Go(func() { n.author.write(ctx) })
	for _, event := range []struct {
		name   string
		happen func(context.Context) error
	}{
		{"`orch cluster reboot` fails no request to two replicas", n.losingNoRequest(n.rebootCluster)},
		{"the blog goes on after a power cut of each machine", n.cutEach},
		{"a restart of the daemons moves nothing", n.restartDaemons},
		{"a plain reboot hands over, and fails no request to two replicas", n.losingNoRequest(n.rebootDatabase)},
		{"the database stops cleanly if all machines reboot at once", n.rebootAll},
		{"a round stops at a failed command, and goes on when repeated", n.losingNoRequest(n.failAndRepeat)},
	} {
		began := time.Now()
		err := event.happen(ctx)
		err = errors.Join(err, n.settle(ctx)) // also after a failure: the next event needs a healthy cluster
		t.verdict(fmt.Sprintf("%s (the blog's outage: %v)", event.name, n.author.outage(began)), err)
	}
	t.verdict("no acknowledged comment or upload is lost", n.author.verify(ctx))
	return nil
}

// protectBlog types both blocks of the README. Between them, a file of 2 GB stands in for years of posts.
func (n *night) protectBlog(ctx context.Context) error {
	fixes, err := readSteps(readmePage, "orch risks")
	if err != nil {
		return err
	}
	if len(fixes) > mostFixes {
		return fmt.Errorf("the README needs %d commands to protect the blog", len(fixes))
	}
	if err := n.serveStoreAndWeb(); err != nil {
		return err
	}
	if _, err := n.typeReadme(ctx); err != nil {
		return err
	}
	if _, err := n.onDatabase(ctx, "head -c 2000000000 /dev/urandom >$(docker volume inspect -f '{{.Mountpoint}}' blog_db)/old-posts"); err != nil {
		return err
	}
	n.verdict("`orch risks` finds the unprotected blog", n.refuses(ctx, "orch risks --exit-code", "no backup of blog_db", "no backup of blog_files", "nobody is told"))
	for _, s := range fixes {
		if _, err := n.typeIn(ctx, readersValues.Replace(s.inDir())); err != nil {
			return err
		}
	}
	const kinds = `echo $(orch risks --format '{{range .risks}}{{println .kind}}{{end}}' | sort -u) are left`
	n.verdict("after the README's commands, a lost machine costs only restarts", n.user.await(ctx, "", kinds+" | tee /dev/stderr | grep -x 'restart are left'"))
	if err := n.importWhoami(ctx); err != nil {
		return err
	}
	const (
		changesNothing = "orch deploy -c compose.yaml -c safe.yaml --plan --exit-code"
		isRefused      = "! orch deploy </dev/null" // without safe.yaml, and without a terminal to confirm that
	)
	commands := []string{"cat safe.yaml", changesNothing, isRefused, "rm safe.yaml"}
	later := step{dir: fixes[0].dir, command: strings.Join(commands, " && ")}
	_, err = n.typeIn(ctx, later.inDir())
	n.verdict("a later deploy keeps the protection", err)
	_, err = n.typeIn(ctx, "orch service create --name hello --replicas 2 --publish 8080:80 --accept firewall:hello traefik/whoami:v1.10 && orch risks")
	return err
}

// settle waits until the blog takes comments, and any machine may go.
func (n *night) settle(ctx context.Context) error {
	if err := n.user.await(ctx, "3\n", "orch node ls | grep -cE ' ready +active ' && orch risks --exit-code"); err != nil {
		return err
	}
	return n.awaitComments(ctx)
}

func (n *night) awaitComments(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, n.patience)
	defer cancel()
	since := time.Now()
	if !wait.Poll(ctx, commentEvery, func() bool { return len(n.author.acknowledged(since)) >= commentsPerUpload }) {
		return errors.New("the blog takes no comments")
	}
	return nil
}

func (n *night) losingNoRequest(event func(context.Context) error) func(context.Context) error {
	return func(ctx context.Context) (err error) {
		failed := n.ask(ctx, "0", func() { err = errors.Join(event(ctx), n.settle(ctx)) }, helloURL)
		return errors.Join(err, failed)
	}
}

// database returns the machine that runs the database.
func (n *night) database(ctx context.Context) (*machine, error) {
	name, err := n.user.run(ctx, "orch service ps blog_db --filter state=running --format '{{.Node}}' | grep -m 1 .")
	if err != nil {
		return nil, err
	}
	return n.named(strings.TrimSpace(name)), nil
}

func (n *night) onDatabase(ctx context.Context, command string) (string, error) {
	m, err := n.database(ctx)
	if err != nil {
		return "", err
	}
	return m.run(ctx, command)
}

// checkCrash checks whether the running database has found its files as after a crash.
func (n *night) checkCrash(ctx context.Context, want bool) error {
	log, err := n.onDatabase(ctx, "docker logs "+dbContainer+" 2>&1")
	if err == nil && strings.Contains(log, "crash recovery") != want {
		return fmt.Errorf("the database was to recover from a crash: %t\n%s", want, log)
	}
	return err
}

// rebootedBy returns the names of the machines that a command of the laptop has rebooted.
func (n *night) rebootedBy(ctx context.Context, command string) (names []string, _ error) {
	sameBoot, err := n.remember(ctx, "cat /proc/sys/kernel/random/boot_id")
	if err != nil {
		return nil, err
	}
	_, err = n.typeIn(ctx, command)
	for _, m := range n.machines {
		m.disconnect()
		if sameBoot(m) != nil {
			names = append(names, m.name)
		}
	}
	return names, err
}

func (n *night) rebootCluster(ctx context.Context) error {
	began := time.Now()
	rebooted, err := n.rebootedBy(ctx, "orch cluster reboot")
	say("the round took %v; the blog's outage was %v, and the aim is %v", time.Since(began).Round(time.Second), n.author.outage(began), outageAim)
	if len(rebooted) != len(n.machines) {
		return errors.Join(fmt.Errorf("it has rebooted %v", rebooted), err)
	}
	return errors.Join(err, n.checkCrash(ctx, false))
}

// cutEach leaves each machine off until the blog works without it.
func (n *night) cutEach(ctx context.Context) error {
	for _, m := range n.machines {
		say("%s loses its power", m.name)
		err := m.withoutPower(ctx, func() error {
			if err := n.user.await(ctx, " down ", "orch node ls"); err != nil {
				return err
			}
			return n.awaitComments(ctx)
		})
		if err := errors.Join(err, n.settle(ctx)); err != nil {
			return err
		}
	}
	return n.checkCrash(ctx, true)
}

func (n *night) restartDaemons(ctx context.Context) error {
	same, err := n.remember(ctx, "docker ps -q --filter label=orch.role=task")
	if err != nil {
		return err
	}
	for _, m := range n.machines {
		_, err := m.run(ctx, "systemctl restart orch")
		if err := errors.Join(err, n.settle(ctx)); err != nil {
			return err
		}
	}
	return each(n.machines, same)
}

// rebootDatabase reboots the machine of the database, while that holds the address.
func (n *night) rebootDatabase(ctx context.Context) error {
	m, err := n.database(ctx)
	if err != nil {
		return err
	}
	if _, err := n.typeIn(ctx, "orch address move "+floatingAddress+" --node "+m.name); err != nil {
		return err
	}
	if err := m.reboot(ctx); err != nil {
		return err
	}
	if err := n.settle(ctx); err != nil {
		return err
	}
	_, err = n.typeIn(ctx, "orch why blog_db | grep 'switched from "+m.name+"'")
	return errors.Join(err, n.checkCrash(ctx, false))
}

func (n *night) rebootAll(ctx context.Context) error {
	if err := errors.Join(each(n.machines, func(m *machine) error { return m.reboot(ctx) }), n.settle(ctx)); err != nil {
		return err
	}
	return n.checkCrash(ctx, false)
}

// failAndRepeat has a command that fails once on n2, and then requires a reboot there.
func (n *night) failAndRepeat(ctx context.Context) error {
	const patch = `orch cluster reboot --if-required --run 'if [ $(hostname) = n2 ]; then
		[ -e /root/tried ] || { touch /root/tried; echo the mirror is away; exit 100; }
		touch /run/reboot-required
	fi
	mkdir /root/patched'`
	if err := n.refuses(ctx, patch, "stopped at n2", "the mirror is away"); err != nil {
		return err
	}
	rebooted, err := n.rebootedBy(ctx, patch) // mkdir fails on a machine that has had its turn
	if !slices.Equal(rebooted, []string{"n2"}) {
		return errors.Join(fmt.Errorf("it has rebooted %v", rebooted), err)
	}
	return errors.Join(err, each(n.machines, func(m *machine) error {
		_, err := m.run(ctx, "rmdir /root/patched")
		return err
	}))
}
