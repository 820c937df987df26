package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"

	"github.com/orch-dev/orch/tests/released"
)

// chapter is a script in the directory story. It begins and ends with a blog that is well.
type chapter struct {
	script string
	shows  string
}

// opening sets the blog up. The other chapters do not depend on each other.
var opening = []chapter{
	{"create", "`orch cluster create` makes three managers"},
	{"blog", "the blog is pulled from a registry with a password, and takes posts"},
	{"around", "a store, a floating address, a notification and a job work"},
}

var chapters = []chapter{
	{"backup", "a backup of the database's files under writes can be restored"},
	{"update", "an update and a rollback lose no request"},
	{"traefik", "Traefik finds a service on orch's socket"},
	{"encrypted", "an encrypted network shows nothing on the wire"},
	{"memory", "`orch top` shows a memory limit and an OOM kill"},
	{"images", "old images go"},
	{"data-disk", "images go when containerd's disk fills, which is not the engine's"},
	{"engine", "the cluster recovers from a restart of all engines"},
	{"networkd", "the cluster recovers from a restart of systemd-networkd"},
	{"reboot", "the cluster recovers from a reboot of each machine"},
	{"power-cut", "after a power cut, the notification's command restores the blog"},
}

// story lives with a blog, from the laptop.
func (t *trial) story(ctx context.Context) error {
	chosen := slices.DeleteFunc(slices.Clone(chapters), func(c chapter) bool { return !slices.Contains(t.chapters, c.script) })
	return t.tell(ctx, chosen, "dist")
}

// storyUpgrade sets the blog up with the last release, on the laptop too, and upgrades it.
func (t *trial) storyUpgrade(ctx context.Context) error {
	packages, err := t.buildRelease(ctx)
	if err != nil {
		return err
	}
	err = t.script(ctx, `tar -C "$DIR" -c . | on me 'mkdir -p released && tar -C released -x'
		on laptop 'dpkg-deb -x ~me/released/orch_*_amd64.deb released && install released/usr/bin/orch /usr/local/bin/orch'`, "DIR="+packages)
	if err != nil {
		return err
	}
	return t.tell(ctx, []chapter{{"upgrade", "an upgrade from " + released.Last + " loses no request, task or backup"}}, "released")
}

// tell runs the opening and these chapters, and removes everything. It ends at the first chapter that fails.
// packages is the laptop's directory from which the cluster is created.
func (t *trial) tell(ctx context.Context, middle []chapter, packages string) error {
	if t.containers {
		return errors.New("the story needs virtual machines")
	}
	unchanged, err := t.remember(ctx, traces)
	if err != nil {
		return err
	}
	if err := t.serveOutside(ctx); err != nil {
		return err
	}
	for _, c := range slices.Concat(opening, middle, []chapter{{"empty", "the stacks, volumes and the address are removed"}}) {
		say("-- %s", c.script)
		cmd := exec.CommandContext(ctx, filepath.Join(t.work, "chapter"), c.script)
		cmd.Env, cmd.Stdout, cmd.Stderr = append(os.Environ(), "PACKAGES="+packages), os.Stderr, os.Stderr
		err := cmd.Run()
		t.verdict(c.shows, err)
		if err != nil {
			return fmt.Errorf("the chapter %s has failed", c.script)
		}
	}
	return t.removeCreated(ctx, "true", unchanged)
}
