package e2e

import (
	"context"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/lab"
	"github.com/orch-dev/orch/tests/images"
	"github.com/orch-dev/orch/tests/stores"
)

const (
	nightReaders = 5
	// nightPause separates the requests of one visitor. With five readers, a gap of a quarter of a second meets one.
	nightPause = time.Second
	// machineOff is longer than the patience of a notification.
	machineOff = 40 * time.Second
)

// TestAppPatchNight takes the README's protected blog through `orch cluster reboot`, while five readers and an author
// use its floating address. No request may fail, and no message may be sent. It prints the longest wait.
//
// It runs alone, like TestAppWordPress.
func TestAppPatchNight(t *testing.T) {
	onlyWithApps(t)
	needMirrors(t)
	stores.Restic(t)
	hosts := newMachines(t)
	a := newApp(t, "blog", images.MariaDB, images.WordPress)
	a.dir = t.TempDir()
	a.env = append(a.env, "HOME="+a.dir)
	a.protectBlog(t)
	visitor := a.browser(t, "n1")
	visitor.addr = netip.AddrPortFrom(siteAddr, 443).String()
	site := installWordPress(t, visitor)
	team := new(inbox)
	a.run(t, "n1", "notify", "add", "team", "http://"+a.serve(t, lab.ClientAddr.String()+":0", team.receive))

	start, visits := time.Now(), startNightVisits(t, visitor, site)
	defer visits.end()
	a.rebootCluster(t, hosts)
	pause(t.Context(), machineOff) // a message about the last turn would be due by then
	visits.end()

	visits.report(t, start)
	team.mu.Lock()
	messages := slices.Clone(team.texts)
	team.mu.Unlock()
	t.Logf("%d messages", len(messages))
	if len(messages) > 0 {
		t.Errorf("the round has sent:\n%s", strings.Join(messages, "\n"))
	}
	a.run(t, "n1", "notify", "test")
	team.await(t, regexp.MustCompile("The target team works"))
}

// protectBlog follows the README, with this machine's images and smaller mirrors.
func (a *app) protectBlog(t *testing.T) {
	t.Helper()
	example, err := os.ReadFile("../../examples/wordpress/compose.yaml")
	mustDo(t, err)
	local := strings.NewReplacer("wordpress:7", "${WORDPRESS_IMAGE}", "mariadb:11", "${MARIADB_IMAGE}").Replace(string(example))
	mustDo(t, os.WriteFile(filepath.Join(a.dir, "compose.yaml"), []byte(local), 0o644))
	a.do(t, nil, "deploy", "--timeout", "5m")
	a.run(t, "n1", "volume", "store", "create", "-q", "offsite", t.TempDir())
	safe, err := a.Orch(t.Context(), "n1", "risks", a.stack, "--compose")
	mustDo(t, err)
	safe = regexp.MustCompile(`size: \w+`).ReplaceAll(safe, []byte("size: 1g"))
	mustDo(t, os.WriteFile(filepath.Join(a.dir, "safe.yaml"), safe, 0o644))
	a.do(t, nil, "deploy", "--timeout", "5m", "-c", "compose.yaml", "-c", "safe.yaml")
	a.run(t, "n1", "address", "add", siteAddr.String())
	a.awaitMirrors(t, "n1", "blog_db")
	a.awaitMirrors(t, "n1", "blog_files")
	await(t, patience, "a lost machine costs only restarts", func() error {
		report, err := query(t.Context(), a.cluster, "n1", api.CallRisks, &api.RisksRequest{Stack: a.stack})
		if err != nil {
			return err
		}
		if slices.ContainsFunc(report.Risks, func(r api.Risk) bool { return r.Service != "" && r.Kind != api.RiskRestart }) {
			return fmt.Errorf("%+v", report.Risks)
		}
		return nil
	})
}

// rebootCluster runs `orch cluster reboot` on the client, whose context knows all managers.
func (a *app) rebootCluster(t *testing.T, hosts machines) {
	t.Helper()
	onLaptop := func(args ...string) ([]byte, error) {
		return a.Exec(t.Context(), lab.ClientName, append([]string{"env", "-u", "ORCH_HOST", "HOME=" + a.dir, a.orch}, args...)...)
	}
	login := filepath.Join(a.dir, "ada.orch")
	a.run(t, "n1", "user", "add", "ada", "--role", "admin", "--output", login)
	_, err := onLaptop("context", "create", "site", "--from", login)
	mustDo(t, err)

	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var reboots errgroup.Group
	args := []string{"--context", "site", "cluster", "reboot", "--patience", "3m"}
	for _, n := range a.Nodes() {
		args = append(args, hosts.add(t, a.cluster, n))
		reboots.Go(func() error { return hosts.rebootWhenTold(ctx, a.cluster, n, machineOff) })
	}
	out, err := onLaptop(args...)
	t.Logf("orch cluster reboot:\n%s", out)
	cancel()
	errReboots := reboots.Wait()
	mustDo(t, err)
	mustDo(t, errReboots)
}

// nightVisits are the blog's clients. Each request has a new connection, and requestTime of patience.
type nightVisits struct {
	cancel   context.CancelFunc
	visitors sync.WaitGroup

	mu       sync.Mutex
	attempts []attempt
}

func startNightVisits(t *testing.T, b browser, site *wordPress) *nightVisits {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	v := &nightVisits{cancel: cancel}
	reader := b.http(false, false, func() {})
	reader.Timeout = requestTime
	for i := range nightReaders {
		v.visitors.Go(func() {
			pause(ctx, time.Duration(i)*nightPause/nightReaders)
			v.repeat(ctx, "a reader", func(int) error {
				page, err := fetch(reader, blogURL+"/?feed=rss2")
				if err == nil && !strings.Contains(string(page), blogTitle) {
					err = fmt.Errorf("the feed has no title: %.500s", page)
				}
				return err
			})
		})
	}
	author := &wordPress{Client: b.http(false, false, func() {}), nonce: site.nonce}
	author.Jar, author.Timeout = site.Jar, requestTime
	v.visitors.Go(func() {
		v.repeat(ctx, "the author", func(n int) error { return author.publish(t.Context(), n+1) }) // to PHP, the title 0 is empty
	})
	return v
}

// repeat makes one request after the other. The end of ctx interrupts none.
func (v *nightVisits) repeat(ctx context.Context, who string, request func(n int) error) {
	for n := 0; ctx.Err() == nil; n++ {
		at := time.Now()
		err := request(n)
		v.mu.Lock()
		v.attempts = append(v.attempts, attempt{at: at, took: time.Since(at), addr: who, err: err})
		v.mu.Unlock()
		pause(ctx, nightPause)
	}
}

func (v *nightVisits) end() {
	v.cancel()
	v.visitors.Wait()
}

// report must follow end.
func (v *nightVisits) report(t *testing.T, start time.Time) {
	t.Helper()
	var failed []attempt
	var longest time.Duration
	for _, a := range v.attempts {
		longest = max(longest, a.took)
		if a.err != nil {
			failed = append(failed, a)
		}
	}
	t.Logf("%d requests, %d failed; the longest wait was %.1f s", len(v.attempts), len(failed), longest.Seconds())
	for _, a := range failed {
		t.Errorf("%s, at %s (after %.1f s), for %.1f s: %.300v", a.addr, a.at.Format("15:04:05.000"), a.at.Sub(start).Seconds(), a.took.Seconds(), a.err)
	}
}
