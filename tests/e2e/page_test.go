package e2e

import (
	"bufio"
	"fmt"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/lab"
	"github.com/orch-dev/orch/tests/chromium"
)

// pageUser is a user with a browser on a machine outside the cluster.
type pageUser struct {
	*cluster
	*chromium.Tab
	home    string // has the user's contexts
	address string // of `orch ui`
}

// TestPage uses the web page in a real browser, and compares it with the command line.
func TestPage(t *testing.T) {
	t.Parallel()
	c := newCluster(t, lab.Options{Datapath: lab.DatapathTC})
	t.Cleanup(c.Setenv("PROBE_IMAGE", probeImage("v1")))
	c.run(t, "n1", "deploy", "-c", composeFile("page"), "shop")
	client, err := c.Namespace(lab.ClientName)
	if err != nil {
		t.Fatal(err)
	}
	v := pageUser{cluster: c, Tab: chromium.Start(t, client, c.find("n2").Addr.String()), home: t.TempDir()}
	for name, role := range map[string]string{"vera": "viewer", "ada": "admin"} {
		file := filepath.Join(t.TempDir(), name)
		c.run(t, "n1", "user", "add", name, "--role", role, "--output", file)
		v.orch(t, "context", "create", name, "--from", file)
	}
	v.address = v.startUI(t)
	for _, step := range []struct {
		name string
		run  func(*testing.T, pageUser)
	}{
		{"network", testPageNetwork}, {"logs", testPageLogs}, {"no output", testPageSilentTask}, {"actions", testPageActions}, {"update", testPageUpdate},
		{"a stack", testPageStack}, {"on managers", testPageShared}, {"lost nodes", testPageLostNodes},
	} {
		if !t.Run(step.name, func(t *testing.T) { step.run(t, pageUser{c, v.For(t), v.home, v.address}) }) {
			return
		}
	}
}

func (v pageUser) command(args ...string) []string {
	return append([]string{"env", "-u", "ORCH_HOST", "-u", "BROWSER", "HOME=" + v.home, v.cluster.orch}, args...)
}

// orch runs a command on the user's machine.
func (v pageUser) orch(t *testing.T, args ...string) string {
	t.Helper()
	out, err := v.Exec(t.Context(), lab.ClientName, v.command(args...)...)
	if err != nil {
		t.Fatalf("orch %v: %v\n%s", args, err, out)
	}
	return string(out)
}

// startUI runs `orch ui` as an admin, opens its link, and returns the page's address.
func (v pageUser) startUI(t *testing.T) string {
	t.Helper()
	args := v.command("--context", "ada", "ui", "--no-open")
	cmd := exec.Command(args[0], args[1:]...)
	out, err := cmd.StdoutPipe()
	if err == nil {
		err = v.Spawn(lab.ClientName, cmd)
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = cmd.Process.Signal(os.Interrupt)
		if err := cmd.Wait(); err != nil {
			t.Errorf("orch ui, interrupted: %v", err)
		}
	})
	link, err := bufio.NewReader(out).ReadString('\n')
	if err != nil {
		t.Fatal(err)
	}
	address, _, _ := strings.Cut(link, "/#")
	v.Open(address)
	v.Await("h1", "Sign in")
	v.Examine("sign-in")
	v.Open(strings.TrimSpace(link))
	v.Await(".counts", "5/5 tasks")
	return address
}

// agrees waits until a table of the page has the lines that a command prints on n1.
func (v pageUser) agrees(t *testing.T, rows func() []string, args ...string) {
	t.Helper()
	await(t, patience, "the page says what orch "+strings.Join(args, " ")+" says", func() error {
		out, err := v.Orch(t.Context(), "n1", args...)
		if err != nil {
			return err
		}
		want := slices.DeleteFunc(strings.Split(strings.ToLower(string(out)), "\n"), func(line string) bool { return line == "" })
		got := rows()
		slices.Sort(want)
		slices.Sort(got)
		if diff := cmp.Diff(want, got); diff != "" {
			return fmt.Errorf("(-command +page):\n%s", diff)
		}
		return nil
	})
}

// agreesOnLists compares the services and nodes of the first screen with the command line's.
func (v pageUser) agreesOnLists(t *testing.T) {
	t.Helper()
	v.agrees(t, func() []string { return v.Rows("#services", 0, 1) }, "service", "ls", "--format", "{{.Name}} {{.Replicas}}")
	v.agrees(t, func() (rows []string) {
		for _, row := range v.Rows("#nodes", 0, 1) {
			name, state, _ := strings.Cut(row, " ")
			state, _, _ = strings.Cut(state, " ")                                    // "down 4s"
			rows = append(rows, name+" "+strings.Replace(state, "disk", "ready", 1)) // this machine's disk may be full
		}
		return rows
	}, "node", "ls", "--format", "{{.Hostname}} {{.Status}}")
}

// agreesOnTasks waits until a service has converged or stands, and compares its running tasks.
func (v pageUser) agreesOnTasks(t *testing.T, service string) {
	t.Helper()
	v.agrees(t, func() []string { return v.Rows("#tasks", 0, 2, 3) },
		"service", "ps", service, "--filter", "desired-state=running", "--format", "{{.Name}} {{.Node}} {{.Image}}")
}

func testPageNetwork(t *testing.T, v pageUser) {
	client := v.HTTP(lab.ClientName)
	call := func() {
		res, err := client.Get("http://" + v.addr("n1", probePort) + "/fetch?url=" + url.QueryEscape("http://api:8080/whoami"))
		if err != nil {
			t.Fatal(err)
		}
		res.Body.Close()
	}
	shows := func(what string, seen func() bool) {
		await(t, patience, what, func() error {
			if call(); !seen() {
				time.Sleep(200 * time.Millisecond)
				return fmt.Errorf("the page says: %s", v.Texts("main"))
			}
			return nil
		})
	}
	call()
	v.Press("nav [href='/network']")
	shows("who talks to whom", func() bool {
		rows := v.Rows("#talks", 0, 1, 2)
		return slices.Contains(rows, "outside shop_web 8081/tcp") && slices.Contains(rows, "shop_web shop_api 8080/tcp")
	})
	v.Type("[name=client]", "203.0.113.9:51000\t8081\r")
	v.Await("#trace tbody", "shop_web.")
	traced := v.run(t, "n1", "net", "trace", "203.0.113.9:51000", "8081")
	for _, row := range v.Rows("#trace", 1, 2) {
		if verdict, task, _ := strings.Cut(row, " "); !strings.Contains(traced, verdict) || !strings.Contains(traced, task) {
			t.Errorf("the page has the trace %q, and the command:\n%s", row, traced)
		}
	}
	v.Examine("network")

	v.Open(v.address + "/services/shop_web")
	shows("the handshakes and the memory of a task", func() bool {
		return slices.ContainsFunc(v.Rows("#tasks", 6, 9), func(row string) bool { return strings.Contains(row, "iB") && strings.HasSuffix(row, " ms") })
	})
}

func testPageLogs(t *testing.T, v pageUser) {
	v.Open(v.address + "/logs?of=stack:shop")
	for _, task := range []string{"shop_web.1", "shop_web.3", "shop_api.2"} {
		v.Await("#log b", task)
	}
	v.Examine("logs")
	v.Type("[name=q]", "<B>\r")
	v.Await("#log:empty", "")
	v.run(t, "n1", "service", "create", "--detach", "--name", "shout", "--env", "VERSION=<b>bold</b>", probeImage("v1"))
	v.Open(v.address + "/logs?of=shout&q=%3CB%3E") // before the task has started: the page follows
	v.Await("#log samp", "version=<b>bold</b>")
	if diff := cmp.Diff([]string{"<b>"}, v.Texts("#log samp *")); diff != "" {
		t.Errorf("marked (-want +got):\n%s", diff)
	}
	v.Press("#live") // a log continues where it was paused
	v.run(t, "n1", "service", "update", "--env-add", "VERSION=<b>next</b>", "--update-monitor", "0s", "shout")
	v.Press("#live")
	v.Await("#log samp", "version=<b>next</b>")
	if lines := v.Texts("#log mark"); len(lines) != 2 {
		t.Errorf("after a pause the log has: %q", v.Texts("#log samp"))
	}
	v.run(t, "n1", "service", "rm", "shout")
}

// A task that has printed nothing has lost no output, also after the removal of its container.
func testPageSilentTask(t *testing.T, v pageUser) {
	v.run(t, "n1", "service", "create", "--detach", "--name", "silent", "--restart-delay", "1h", probeImage("v1"), "count", "-1")
	var removed api.TaskID
	await(t, patience, "a container is removed", func() error {
		tasks, err := list[api.TaskEntry](t.Context(), v.cluster, "n1", "service", "ps", "silent")
		for _, task := range tasks {
			if task.Status.Removed && !task.Status.Kept {
				removed = task.ID
				return nil
			}
		}
		return fmt.Errorf("none of %d tasks; %w", len(tasks), err)
	})
	v.Open(v.address + "/logs?of=" + string(removed))
	v.Await("#log .end", "The output has ended")
	if lines := v.Texts("#log samp"); len(lines) > 0 {
		t.Errorf("the log has %q", lines)
	}
	v.run(t, "n1", "service", "rm", "silent")
}

func testPageActions(t *testing.T, v pageUser) {
	v.Open(v.address + "/services/shop_api")
	chromium.Eval[bool](v.Tab, `(notice => new MutationObserver(() => notice.title += notice.textContent).observe(notice, {childList: true}))(
		document.getElementById('notice')), true`) // a notice disappears after seconds
	v.Type("[name=replicas]", "1\r")
	v.Await("#notice[title*='scaled to 1 replica']", "")
	v.Await(".top .good", "1/1")
	v.agreesOnTasks(t, "shop_api")
	before := v.mustServe(t, "shop_api")[0]
	v.Press("#restart button")
	v.Await("#ended a[href$='"+string(before.ID)+"']", "shop_api.1")
	v.agreesOnTasks(t, "shop_api")

	v.Open(v.address + "/services/shop_search")
	v.Type("[name=replicas]", "1\r")
	v.Await("#why", "memory")
	v.Press("#tasks tbody a")
	v.Await("#reasons", "n3 is without")
	v.Examine("task")
	v.Press("nav [href='/']")
	v.Await("#problems", "shop_search 0/1")
	v.agreesOnLists(t)
}

func testPageUpdate(t *testing.T, v pageUser) {
	v.Open(v.address + "/services/shop_web?span=10m")
	v.run(t, "n1", "service", "update", "--detach", "--image", probeImage("v2"), "shop_web")
	v.Await("#update", "updating: 1 of 3 tasks up to date")
	v.agreesOnTasks(t, "shop_web")
	v.Examine("service")
	v.Press("#pause button")
	v.Await("#update", "paused")
	if s := v.service(t, "shop_web"); s.Update.State != api.UpdatePaused {
		t.Errorf("the command line says %s", s.Update.State)
	}
	v.Press("#rollback button")
	v.Await("#facts", "rolled back")
	v.agreesOnTasks(t, "shop_web")
	if s := v.service(t, "shop_web"); s.Update.State != api.RollbackComplete || s.Spec.Task.Image != probeImage("v1") {
		t.Errorf("the command line says %s, with %s", s.Update.State, s.Spec.Task.Image)
	}
}

// The user's context calls n1 first. That manager stays.
func testPageLostNodes(t *testing.T, v pageUser) {
	v.Open(v.address)
	v.Await("#problems", "shop_search")
	if err := v.Kill(t.Context(), "n3"); err != nil {
		t.Fatal(err)
	}
	v.Await("#problems", "n3 down")
	v.Await("#changes", "n3 down")
	v.Await("#services tr", "shop_web 3/3")
	v.agreesOnLists(t)
	v.Examine("overview")
	for _, view := range []struct{ name, path, selector, text string }{
		{"node", "/nodes/n3?span=10m", ".charts", "peak"}, // the past of a node that is down
		{"nodes", "/nodes", "#nodes", "n3 down"},
		{"services", "/services", "#services", "shop_api"},
		{"events", "/events?kind=failure", "#list", "n3 down"},
	} {
		v.Open(v.address + view.path)
		v.Await(view.selector, view.text)
		v.Examine(view.name)
	}

	v.Open(v.address)
	if err := v.Kill(t.Context(), "n2"); err != nil {
		t.Fatal(err)
	}
	v.Await("#problems", "no leader")
	v.Await("#problems", "n2 down")
	v.Await("#lost", "missing: n2, n3")
	if err := v.Kill(t.Context(), "n1"); err != nil {
		t.Fatal(err)
	}
	v.Await("#lost", "No connection")
	if err := v.Start(t.Context(), "n1"); err != nil { // alone, after a power cut
		t.Fatal(err)
	}
	v.Await("#lost", "missing: n2, n3")
	v.Await("#lost", "nothing is known to run")
	v.Await("#services", "0/")
	v.Examine("no-quorum")
	if err := v.Start(t.Context(), "n2"); err != nil {
		t.Fatal(err)
	}
	v.Await("#lost:empty", "")
}

// service returns a service as the command line lists it.
func (v pageUser) service(t *testing.T, name string) api.ServiceEntry {
	t.Helper()
	services, err := list[api.ServiceEntry](t.Context(), v.cluster, "n1", "service", "ls", "--filter", "name="+name)
	if err != nil || len(services) != 1 {
		t.Fatalf("%d services are called %s: %v", len(services), name, err)
	}
	return services[0]
}
