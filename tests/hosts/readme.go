package main

import (
	"context"
	"errors"
	"strings"
	"time"
)

// readme types the README's first screen on the laptop, looks at the blog, and removes everything.
func (t *trial) readme(ctx context.Context) error {
	unchanged, err := t.remember(ctx, traces)
	if err != nil {
		return err
	}
	tokens, err := t.watchTokens(ctx)
	if err != nil {
		return err
	}
	took, err := t.typeReadme(ctx)
	t.verdict("no process list or journal shows a token", tokens())
	if err != nil {
		return err
	}
	say("the README's commands took %s beside downloads", took.Round(time.Second))
	t.check("the blog answers by HTTPS", func(m *machine) error {
		// The form of the installation appears only if WordPress reaches its database.
		return t.user.await(ctx, "WordPress &rsaquo; Installation",
			"orch ca --http | curl -fsSL --cacert /dev/stdin --connect-to ::"+m.addr+" https://blog.internal/wp-admin/install.php")
	})
	t.check("the machine is a manager", func(m *machine) error { return t.manages(ctx, m) })
	t.check("port 2377 is open only for the other nodes", func(m *machine) error {
		_, err := t.user.run(ctx, "! timeout 3 bash -c '</dev/tcp/"+m.addr+"/2377'")
		return err
	})
	return t.removeCreated(ctx, "orch stack rm blog && orch volume rm blog_db blog_files", unchanged)
}

// removeCreated runs a command that empties a cluster of `orch cluster create`, removes orch, and checks the machines.
func (t *trial) removeCreated(ctx context.Context, empty string, unchanged func(m *machine) error) error {
	if err := errors.Join(t.remove(ctx, empty), t.forgetClusters(ctx)); err != nil {
		return err
	}
	t.check("removal leaves nothing but the engine and its images", func(m *machine) error {
		command, err := closePorts(m.firewall)
		if err == nil {
			_, err = m.run(ctx, command)
		}
		return errors.Join(err, unchanged(m))
	})
	return nil
}

// typeReadme runs the README's commands, and returns their time beside the download of packages.
func (t *trial) typeReadme(ctx context.Context) (took time.Duration, err error) {
	steps, err := readSteps(readmePage, readmeBlocks...)
	if err != nil {
		return 0, err
	}
	for _, s := range steps {
		if strings.HasPrefix(s.command, "orch deploy") {
			if err := t.machines[0].importBlog(ctx); err != nil {
				return 0, err
			}
		}
		start, downloads := time.Now(), t.relay.downloading()
		if _, err := t.typeIn(ctx, s.inDir()); err != nil {
			return 0, err
		}
		took += time.Since(start) - (t.relay.downloading() - downloads)
	}
	return took, nil
}

// manages checks that the laptop's cluster has the machine as a ready manager.
func (t *trial) manages(ctx context.Context, m *machine) error {
	_, err := t.user.run(ctx, `orch node ls | tee /dev/stderr | grep -E ' `+m.name+` +manager( \(leader\))? +ready '`)
	return err
}
