package e2e

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/lab"
	"github.com/orch-dev/orch/pkg/operate/notify/send"
	"github.com/orch-dev/orch/pkg/plan/news"
)

const hookSecret = "T0-secret-of-the-hook"

// mailbox is a webhook that keeps its messages, and counts heartbeats.
type mailbox struct {
	mu       sync.Mutex
	messages []send.Webhook
	beats    int
	down     bool
}

func (b *mailbox) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	b.mu.Lock()
	defer b.mu.Unlock()
	var m send.Webhook
	switch {
	case r.URL.Path == "/beat/"+hookSecret:
		b.beats++
	case r.URL.Path != "/team/"+hookSecret || json.NewDecoder(r.Body).Decode(&m) != nil:
		http.Error(w, "no such hook: "+r.URL.Path, http.StatusNotFound)
	case b.down:
		w.WriteHeader(http.StatusServiceUnavailable)
	case !slices.ContainsFunc(b.messages, func(o send.Webhook) bool { return o.ID == m.ID }): // a new leader may repeat one
		b.messages = append(b.messages, m)
	}
}

func (b *mailbox) do(f func()) {
	b.mu.Lock()
	defer b.mu.Unlock()
	f()
}

// about returns the messages of an event that have an item with this name.
func (b *mailbox) about(event news.Event, name string) (found []send.Webhook) {
	b.do(func() { found = slices.Clone(b.messages) })
	return slices.DeleteFunc(found, func(m send.Webhook) bool { return m.Event != event || !slices.Contains(itemNames(m), name) })
}

func (b *mailbox) await(t *testing.T, event news.Event, name string) send.Webhook {
	t.Helper()
	await(t, patience, fmt.Sprintf("a message %s about %s", event, name), func() (err error) {
		if len(b.about(event, name)) == 0 {
			b.do(func() { err = fmt.Errorf("only %+v", b.messages) })
		}
		return err
	})
	m := b.about(event, name)[0]
	t.Log(m.Text)
	return m
}

// awaitProblem returns the first message about one problem of an object. The tests' targets have so little patience
// that they may have heard of others before, such as a front door that was still starting.
func (b *mailbox) awaitProblem(t *testing.T, name string, code api.ProblemCode) (found send.Webhook) {
	t.Helper()
	isProblem := func(item news.Item) bool { return item.Name == name && item.Code == code }
	await(t, patience, fmt.Sprintf("a message about %s of %s", code, name), func() error {
		messages := b.about(news.Broken, name)
		for _, found = range messages {
			if slices.ContainsFunc(found.Items, isProblem) {
				return nil
			}
		}
		return fmt.Errorf("only %+v", messages)
	})
	t.Log(found.Text)
	return found
}

func (b *mailbox) awaitBeats(t *testing.T, more int) {
	t.Helper()
	b.do(func() { b.beats = 0 })
	await(t, patience, "heartbeats", func() (err error) {
		b.do(func() {
			if b.beats < more {
				err = fmt.Errorf("%d of %d", b.beats, more)
			}
		})
		return err
	})
}

func itemNames(m send.Webhook) (names []string) {
	for _, item := range m.Items {
		names = append(names, item.Name)
	}
	return names
}

func hasItems(t *testing.T, m send.Webhook, want ...string) {
	t.Helper()
	if diff := cmp.Diff(want, itemNames(m)); diff != "" {
		t.Errorf("items of %q (-want +got):\n%s", m.Title, diff)
	}
}

// TestNotifications follows a cluster through a lost leader, a lost quorum and a failed deploy, as a webhook sees it.
func TestNotifications(t *testing.T) {
	t.Parallel()
	c, box := newCluster(t, lab.Options{}), &mailbox{}
	server := c.serve(t, lab.OutsideAddr.String()+":0", box.ServeHTTP)
	home := c.leader(t, "n1")
	rest := c.names(home)
	shown := c.run(t, rest[0], "notify", "add", "team", "http://"+server+"/team/"+hookSecret, "--after", "2s", "--deploys", "--cluster-name", "shop") +
		c.run(t, rest[0], "notify", "add", "alive", "http://"+server+"/beat/"+hookSecret, "--heartbeat", "--every", "1s") +
		c.run(t, rest[0], "notify", "add", "typo", "http://"+server+"/taem/"+hookSecret, "--heartbeat", "--every", "1s")
	out, err := c.Orch(t.Context(), rest[0], "notify", "test")
	shown += fmt.Sprint(string(out), err)
	says(t, shown, []string{"team: delivered (200 OK)", "typo: not delivered: the server answers 404"})
	t.Cleanup(c.Setenv("HOME_NODE", home))
	c.deploy(t, "notify", "v1")
	hasItems(t, box.await(t, news.DeploySucceeded, "notify_web"), "notify_api", "notify_web")
	box.await(t, news.Broken, "typo")

	// The leader is lost while the webhook is down.
	box.do(func() { box.down = true })
	mustDo(t, c.Kill(t.Context(), home))
	await(t, patience, "a message waits", func() error {
		targets, err := list[api.NotifyEntry](t.Context(), c, rest[0], "notify", "ls")
		if err == nil && (targets[1].Waiting == 0 || !strings.Contains(targets[1].Problem, "503")) {
			err = fmt.Errorf("%+v", targets)
		}
		return err
	})
	box.do(func() { box.down = false })
	lost := box.await(t, news.Broken, home)
	hasItems(t, lost, home, "notify_api", "notify_web")
	says(t, lost.Text, []string{"[shop] node " + home + ": down", "`systemctl start orch`"})
	if code := lost.Items[0].Code; code != api.ProblemNodeDown {
		t.Errorf("the lost node has the code %q", code)
	}

	loseQuorum(t, c, box, home)
	mustDo(t, c.Start(t.Context(), home))
	for _, name := range []string{home, "notify_api", "notify_web"} {
		box.await(t, news.Mended, name)
	}
	if told := box.about(news.Broken, home); len(told) != 1 {
		t.Errorf("through a change of leader, the lost node was reported %d times: %+v", len(told), told)
	}

	t.Cleanup(c.Setenv("PROBE_IMAGE", probeImage("sick")))
	c.run(t, home, "deploy", "-c", composeFile("notify"), "notify", "--detach")
	says(t, box.await(t, news.DeployRolledBack, "notify_web").Text, []string{"the deploy of stack notify was rolled back", "unhealthy"})
	if lost, back := box.about(news.QuorumLost, "cluster"), box.about(news.QuorumBack, "cluster"); len(lost) != 1 || len(back) != 1 {
		t.Errorf("want one message each about the lost quorum and its end: %+v, %+v", lost, back)
	}
	keepsSecrets(t, c, shown, hookSecret, server)
}

// loseQuorum stops a second manager. The last one restarts before and after its message.
func loseQuorum(t *testing.T, c *cluster, box *mailbox, lost string) {
	second := c.leader(t, c.names(lost)[0])
	last := c.names(lost, second)[0]
	mustDo(t, c.KillDaemon(t.Context(), second))
	restart(t, c, last)
	says(t, box.await(t, news.QuorumLost, "cluster").Text, []string{"says manager " + last, "2 of 3 managers needed, 1 up", lost, second, "`orch cluster recover`"})
	await(t, patience, "the manager has noted its message", func() error {
		_, err := os.Stat(c.find(last).StateDir + "/history/quorum-notified.json")
		return err
	})
	restart(t, c, last)
	mustDo(t, c.Start(t.Context(), second))
	box.await(t, news.QuorumBack, "cluster")
	box.awaitBeats(t, 2)
}

// keepsSecrets looks for parts of the targets' URLs in all that users can read.
func keepsSecrets(t *testing.T, c *cluster, shown string, secrets ...string) {
	top := c.run(t, "n1", "top", "--no-stream")
	says(t, top, []string{"typo", "notifications do not reach this target"})
	findings, err := c.Orch(t.Context(), "n1", "doctor")
	shown += fmt.Sprint(top, string(findings), err) + c.run(t, "n1", "notify", "ls") + c.run(t, "n1", "notify", "ls", "--format", "json")
	says(t, shown, []string{"`orch notify test typo`"})
	for _, n := range c.Nodes() {
		log, err := os.ReadFile(n.Log())
		mustDo(t, err)
		shown += string(log)
	}
	for line := range strings.Lines(shown) {
		if slices.ContainsFunc(secrets, func(secret string) bool { return strings.Contains(line, secret) }) {
			t.Errorf("a part of a URL is shown: %s", line)
		}
	}
	c.run(t, "n1", "notify", "rm", "typo", "alive", "team")
	if left, err := list[api.NotifyEntry](t.Context(), c, "n1", "notify", "ls"); err != nil || len(left) > 0 {
		t.Errorf("targets after their removal: %v, %v", left, err)
	}
}
