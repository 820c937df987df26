package e2e

import (
	"bufio"
	cryptorand "crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/lab"
	"github.com/orch-dev/orch/pkg/plan/news"
)

// watchedMirror is the writer with a webhook, Prometheus and the web UI.
type watchedMirror struct {
	*mirrored
	box        *mailbox
	prometheus *prometheus
	link       string // that `orch ui` has printed
}

// A mirror's problems show wherever an operator looks, and end by themselves.
func TestMirrorReports(t *testing.T) {
	w := &watchedMirror{mirrored: newMirrorCase(t, lab.Options{Nodes: 3, Lease: time.Minute}), box: &mailbox{}}
	w.deploys(t)
	primary, second := w.sides(t)
	w.run(t, "n1", "notify", "add", "team", "http://"+w.serve(t, lab.OutsideAddr.String()+":0", w.box.ServeHTTP)+"/team/"+hookSecret, "--after", "1s")
	w.startUI(t)
	w.prometheus = w.startPrometheus(t, "")
	w.prometheus.awaitResults(t, slices.DeleteFunc(packagedQueries(t), func(query string) bool { return !isAboutMirrors(query) }), func() error { return nil })
	w.shows(t, "its primary is on "+primary+", and a current copy on "+second, "why")
	w.shows(t, "second copy, current", "volume ls", "/volumes")

	t.Run("resync", w.testResync)
	t.Run("filling", w.testFilling)
}

// The second copy is lost, and its node's link is so slow that the new fill lasts minutes.
func (w *watchedMirror) testResync(t *testing.T) {
	primary, second := w.sides(t)
	large, err := os.Create(filepath.Join(w.path(t, primary, firstVolume), "large"))
	mustDo(t, err)
	_, err = io.CopyBuffer(struct{ io.Writer }{large}, io.LimitReader(cryptorand.Reader, 150<<20), make([]byte, 4<<20))
	mustDo(t, errors.Join(err, large.Close()))
	shape := func(args string) {
		if out, err := exec.Command("tc", append([]string{"-n", w.NamespaceName("sw"), "qdisc"}, strings.Fields(args)...)...).CombinedOutput(); err != nil {
			t.Fatalf("tc qdisc %s: %v: %s", args, err, out)
		}
	}
	shape("add dev " + second + " root tbf rate 8mbit burst 128k latency 100ms")
	mustDo(t, os.RemoveAll(filepath.Join(w.images(second), firstVolume)))

	const someway = `[1-9]\d?%`
	single := "its only current copy is on " + primary + ": the second is being filled on " + second
	w.shows(t, firstVolume+`.*`+single+` \(`+someway+`\)`, "why", "top", "/")
	w.shows(t, firstVolume+`.*second copy, `+someway+` filled`, "volume ls", "/volumes")
	w.measures(t, api.ProblemMirrorSingle, func(value func(string) float64) bool {
		return value("current_copies") == 1 && value("filled_ratio") > 0 && value("filled_ratio") < 1
	})
	w.notifies(t, news.Broken, api.ProblemMirrorSingle, single)
	w.alerts(t, "OrchMirrorSingleCopy: The mirrored volume "+firstVolume+" has only one current copy")

	shape("delete dev " + second + " root")
	w.awaitSides(t, primary, second)
	w.measures(t, "", func(value func(string) float64) bool {
		return value("current_copies") == 2 && value("filled_ratio") == 1
	})
	w.notifies(t, news.Mended, api.ProblemMirrorSingle, "")
	mustDo(t, os.Remove(large.Name()))
}

func (w *watchedMirror) testFilling(t *testing.T) {
	primary, _ := w.sides(t)
	dir := w.path(t, primary, firstVolume)
	large, err := os.Create(filepath.Join(dir, "filler"))
	mustDo(t, err)
	var system unix.Statfs_t
	await(t, patience, "deleted files have freed their blocks", func() error {
		if err := unix.Statfs(dir, &system); err != nil || system.Bavail < system.Blocks*3/4 {
			return errors.Join(fmt.Errorf("%d of %d are free", system.Bavail, system.Blocks), err)
		}
		return nil
	})
	mustDo(t, errors.Join(unix.Fallocate(int(large.Fd()), 0, 0, int64(system.Bavail-system.Blocks/20)*system.Frsize), large.Close()))

	w.shows(t, firstVolume+`.*it is 9\d% full`, "why", "top", "/")
	w.shows(t, firstVolume+`.*primary, 9\d% full`, "volume ls", "/volumes")
	w.measures(t, api.ProblemVolumeFilling, func(value func(string) float64) bool {
		return value("size_bytes") == float64(int64(system.Blocks)*system.Frsize) && value("used_bytes") > 0.9*value("size_bytes")
	})
	w.notifies(t, news.Broken, api.ProblemVolumeFilling, "raise x-orch.size")
	w.alerts(t, "OrchMirrorFilling: The mirrored volume "+firstVolume+" is almost full")

	mustDo(t, os.Remove(large.Name()))
	w.measures(t, "", func(value func(string) float64) bool { return value("used_bytes") < 0.5*value("size_bytes") })
	w.notifies(t, news.Mended, api.ProblemVolumeFilling, "")
}

// shows waits until commands, or views of the page, have a line that matches a pattern.
func (w *watchedMirror) shows(t *testing.T, pattern string, places ...string) {
	t.Helper()
	for _, place := range places {
		await(t, patience, place+" shows "+pattern, func() (err error) {
			var text string
			switch {
			case place[0] == '/':
				text, err = w.view(t, place)
			case place == "why":
				text, err = w.try(t, "why", writerService)
			default:
				text, err = w.try(t, strings.Fields(place)...)
			}
			if err == nil && !regexp.MustCompile(pattern).MatchString(text) {
				err = errors.New(text)
			}
			return err
		})
	}
}

// measures waits until the metrics orch_mirror_* of the first volume fit, and a problem is counted. No code: none of a mirror is.
func (w *watchedMirror) measures(t *testing.T, code api.ProblemCode, fit func(value func(name string) float64) bool) {
	t.Helper()
	await(t, patience, "the metrics fit", func() error {
		s, seen := w.scrape(t, "n1"), map[string]float64{}
		fits := fit(func(name string) float64 {
			seen[name] = s.sum("orch_mirror_"+name, "volume", firstVolume)
			return seen[name]
		})
		for _, other := range []api.ProblemCode{api.ProblemMirrorSingle, api.ProblemVolumeFilling} {
			seen[string(other)] = s.sum("orch_problems", "code", string(other))
			fits = fits && seen[string(other)] > 0 == (other == code)
		}
		if !fits {
			return fmt.Errorf("%v", seen)
		}
		return nil
	})
}

// notifies waits for a message about the first volume.
func (w *watchedMirror) notifies(t *testing.T, event news.Event, code api.ProblemCode, words string) {
	t.Helper()
	await(t, patience, fmt.Sprint("a message says ", event, " ", code), func() error {
		messages := w.box.about(event, firstVolume)
		for _, m := range messages {
			for _, item := range m.Items {
				if item.Kind == api.KindVolume && item.Name == firstVolume && item.Code == code && strings.Contains(m.Text, words) {
					return nil
				}
			}
		}
		return fmt.Errorf("only %+v", messages)
	})
}

func (w *watchedMirror) alerts(t *testing.T, want string) {
	t.Helper()
	awaitPrometheus(t, want, func() error {
		got, err := w.prometheus.alerts()
		if err == nil && !slices.Contains(got, "firing "+want) {
			err = fmt.Errorf("the alerts are %q", got)
		}
		return err
	})
}

func (w *watchedMirror) startUI(t *testing.T) {
	t.Helper()
	cmd := exec.Command(w.orch, "ui", "--no-open")
	out, err := cmd.StdoutPipe()
	mustDo(t, err)
	mustDo(t, w.Spawn("n1", cmd))
	t.Cleanup(func() {
		if err := errors.Join(cmd.Process.Signal(os.Interrupt), cmd.Wait()); err != nil {
			t.Errorf("orch ui, interrupted: %v", err)
		}
	})
	w.link, err = bufio.NewReader(out).ReadString('\n')
	mustDo(t, err)
}

// view returns the HTML that a browser gets first for a view, with a line for each row or item.
func (w *watchedMirror) view(t *testing.T, path string) (string, error) {
	address, token, _ := strings.Cut(strings.TrimSpace(w.link), "/#code=")
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, address+"/api/view"+path, nil)
	if err != nil {
		return "", err
	}
	req.Header.Set("Authorization", "Bearer "+token)
	res, err := w.HTTP("n1").Do(req)
	if err != nil {
		return "", err
	}
	defer res.Body.Close()
	var first struct{ View, Error string }
	err = json.NewDecoder(res.Body).Decode(&first)
	return first.Error + strings.NewReplacer("\n", " ", "</tr>", "\n", "</li>", "\n").Replace(first.View), err
}
