package e2e

import (
	"cmp"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/common/model"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/lab"
)

const packagingDir = "../../packaging"

// prometheus is the distribution's Prometheus in the client's namespace, with the files of packaging/.
type prometheus struct{ client *http.Client }

const prometheusAddr = "127.0.0.1:9090"

// speedUp divides all durations of the rules, so that their ratios stay: a minute becomes a second.
const speedUp = 60

func readPackaged(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(packagingDir, name))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// quickRules returns the rules with shorter waits and ranges.
func quickRules(t *testing.T) string {
	t.Helper()
	duration := regexp.MustCompile(`(for: |\[)(\d+[smhd])\b`)
	return duration.ReplaceAllStringFunc(readPackaged(t, "prometheus/orch-rules.yml"), func(match string) string {
		parts := duration.FindStringSubmatch(match)
		d, err := model.ParseDuration(parts[2])
		if err != nil {
			t.Fatal(err)
		}
		return parts[1] + (d / speedUp).String()
	})
}

// startPrometheus starts Prometheus with the lab's managers in its configuration. More is added to the job.
func (c *cluster) startPrometheus(t *testing.T, more string) *prometheus {
	t.Helper()
	edits := []string{"interval: 15s", "interval: 1s", "interval: 1m", "interval: 1s"}
	for i, addr := range c.addrs(c.managers(), api.MetricsPort) {
		edits = append(edits, fmt.Sprintf("192.0.2.%d:9477", i+1), addr)
	}
	dir := t.TempDir()
	for name, text := range map[string]string{
		"prometheus.yml": strings.NewReplacer(edits...).Replace(readPackaged(t, "prometheus/prometheus.yml")) + more,
		"orch-rules.yml": quickRules(t),
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	var log strings.Builder
	cmd := exec.CommandContext(t.Context(), "prometheus", "--config.file", filepath.Join(dir, "prometheus.yml"),
		"--storage.tsdb.path", filepath.Join(dir, "data"), "--web.listen-address", prometheusAddr)
	cmd.Stdout, cmd.Stderr = &log, &log
	if err := c.Spawn(lab.ClientName, cmd); err != nil {
		t.Fatalf("start Prometheus (`make deps` installs it): %v", err)
	}
	t.Cleanup(func() {
		_ = cmd.Wait() // killed with the test's context
		if t.Failed() {
			t.Logf("the end of the log of Prometheus:\n%s", log.String()[max(0, log.Len()-3000):])
		}
	})
	return &prometheus{c.outside().http(requestTime)}
}

// promAnswer is a response of Prometheus' API.
type promAnswer[T any] struct{ Data T }

// query returns the present result of an expression.
func (p *prometheus) query(expr string) (model.Vector, error) {
	res, err := get[promAnswer[struct{ Result model.Vector }]](p.client, "http://"+prometheusAddr+"/api/v1/query?query="+url.QueryEscape(expr))
	return res.Data.Result, err
}

// alerts returns the alerts as "STATE NAME: SUMMARY". A rule that cannot be evaluated is an error.
func (p *prometheus) alerts() (list []string, err error) {
	type rule struct {
		Name, Health, LastError string
		Alerts                  []struct {
			State       string
			Annotations struct{ Summary, Description string }
		}
	}
	res, err := get[promAnswer[struct{ Groups []struct{ Rules []rule } }]](p.client, "http://"+prometheusAddr+"/api/v1/rules")
	if err != nil {
		return nil, err
	}
	if len(res.Data.Groups) == 0 {
		return nil, fmt.Errorf("there are no rules")
	}
	for _, group := range res.Data.Groups {
		for _, r := range group.Rules {
			if r.Health != "ok" {
				return nil, fmt.Errorf("rule %s: %s", r.Name, cmp.Or(r.LastError, r.Health))
			}
			for _, a := range r.Alerts {
				if strings.Contains(a.Annotations.Description, "<error") {
					return nil, fmt.Errorf("rule %s: %s", r.Name, a.Annotations.Description)
				}
				list = append(list, fmt.Sprintf("%s %s: %s", a.State, r.Name, a.Annotations.Summary))
			}
		}
	}
	return list, nil
}

// awaitPrometheus is await with fewer requests: Prometheus has news once a second.
func awaitPrometheus(t *testing.T, what string, check func() error) {
	t.Helper()
	took := await(t, 2*patience, what, func() error {
		err := check()
		if err != nil {
			time.Sleep(200 * time.Millisecond)
		}
		return err
	})
	t.Logf("%s: after %.1f s", what, took.Seconds())
}
