package e2e

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/orch-dev/orch/tests/need"
)

const composeProgram = "/var/cache/orch-tests/compose/bin/docker-compose"

// shopReleases is the number of releases with each tool. ORCH_RELEASES changes it.
func shopReleases() int {
	count, _ := strconv.Atoi(os.Getenv("ORCH_RELEASES"))
	return cmp.Or(count, 20)
}

// quickOverride leaves out the waits that are the user's choice, for both tools. docker compose first checks a container's
// health after a whole interval.
const quickOverride = `services:
  web: {healthcheck: {interval: 1s}, deploy: {update_config: {monitor: 0s}}}
  worker: {deploy: {update_config: {monitor: 0s}}}
  migrate: {deploy: {update_config: {monitor: 0s}}}
`

// releaseOften changes one line again and again, under load. It prints the same for docker compose.
func (s *shopTeam) releaseOften(t *testing.T) {
	mustDo(t, os.WriteFile(filepath.Join(s.dir, "quick.yaml"), []byte(quickOverride), 0o644))
	start, customers := time.Now(), s.startCustomers(t, "n1", "n2")
	var output string
	release := func(flags ...string) {
		output = s.pipeline(t, "production", flags...)
		if lines := strings.Count(output, "\n"); lines > maxReleaseLines {
			t.Errorf("a release prints %d lines:\n%s", lines, output)
		}
	}
	watched := s.timeReleases(t, 1, func() { release() })
	t.Logf("a release with the default monitor takes %.1f s:\n%s", watched.Seconds(), output)
	took := s.timeReleases(t, shopReleases(), func() { release("-c", "quick.yaml") })
	customers.end()
	customers.noFailures(t, "orch", start)
	s.awaitPage(t, production, fmt.Sprintf("release %d.", s.releases))
	t.Logf("orch: a median of %.1f s, and %d lines, which say where the time goes:\n%s", took.Seconds(), strings.Count(output, "\n"), output)

	t.Run("docker compose", func(t *testing.T) {
		t.Logf("orch takes %.2f times as long", took.Seconds()/s.releaseWithCompose(t).Seconds())
	})
}

// timeReleases returns the median time of some releases.
func (s *shopTeam) timeReleases(t *testing.T, count int, release func()) time.Duration {
	var times []time.Duration
	for range count {
		s.changeOneLine(t)
		began := time.Now()
		release()
		times = append(times, time.Since(began))
	}
	slices.Sort(times)
	return times[count/2]
}

// composeOverride gives docker compose the secrets as variables, and a port for each replica of web.
const composeOverride = `x-passwords: &passwords {environment: [DB_PASSWORD, DB_ADMIN_PASSWORD, S3_SECRET], secrets: !reset []}
services:
  web: {<<: *passwords, ports: ["127.0.0.1:%d-%d:8080"]}
  worker: *passwords
  migrate: *passwords
  db: {environment: {POSTGRES_PASSWORD: $DB_ADMIN_PASSWORD}, secrets: !reset []}
`

const firstComposePort = 28080

// releaseWithCompose returns the median time of `docker compose up -d --build --wait`, and prints its failed requests.
func (s *shopTeam) releaseWithCompose(t *testing.T) time.Duration {
	_, err := os.Stat(composeProgram)
	need.FromConda(t, "docker compose", err == nil)
	file, err := os.ReadFile(filepath.Join(s.dir, "compose.yaml"))
	mustDo(t, err)
	services, rest, _ := strings.Cut(string(file), "\njobs:") // it knows no jobs
	_, rest, _ = strings.Cut(rest, "\nvolumes:")
	mustDo(t, os.WriteFile(filepath.Join(s.dir, "plain.yaml"), []byte(services+"\nvolumes:"+rest), 0o644))
	mustDo(t, os.WriteFile(filepath.Join(s.dir, "local.yaml"), fmt.Appendf(nil, composeOverride, firstComposePort, firstComposePort+1), 0o644))
	var output []byte
	compose := func(args ...string) {
		files := []string{"-p", fmt.Sprint("orch-e2e-shop-", os.Getpid()), "-f", "plain.yaml", "-f", "quick.yaml", "-f", "local.yaml"}
		cmd := exec.Command(composeProgram, append(files, args...)...)
		cmd.Dir, cmd.Env = s.dir, append(os.Environ(), s.secretsOf("production")...)
		if output, err = cmd.CombinedOutput(); err != nil {
			t.Fatalf("docker compose %s: %v\n%s", args[0], err, output)
		}
	}
	defer compose("down", "--volumes")
	up := func() { compose("up", "-d", "--build", "--wait") }
	up()

	ctx, cancel := context.WithCancel(t.Context())
	customers := &askers{cancel: cancel}
	defer customers.end()
	for range 2 {
		web := &http.Client{Transport: &http.Transport{DisableKeepAlives: true, DialContext: dialEitherReplica}}
		customers.workers.Go(func() { customers.visit(ctx, shopping(web, "http://shop"), "compose", shoppingPause) })
	}
	took := s.timeReleases(t, shopReleases(), up)
	customers.end()
	t.Logf("docker compose: a median of %.1f s, and %d lines; %d of %d requests have failed", took.Seconds(), strings.Count(string(output), "\n"), len(customers.failed), customers.requests)
	return took
}

// dialEitherReplica stands for a proxy before the replicas of docker compose.
func dialEitherReplica(ctx context.Context, network, _ string) (conn net.Conn, err error) {
	for port := firstComposePort; port <= firstComposePort+1 && conn == nil; port++ {
		conn, err = new(net.Dialer).DialContext(ctx, network, fmt.Sprint("127.0.0.1:", port))
	}
	return conn, err
}
