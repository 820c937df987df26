package e2e

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/lab"
	"github.com/orch-dev/orch/tests/debian"
)

// TestWindows uses a lab with the Windows program, under Wine, from a machine without a Docker Engine.
func TestWindows(t *testing.T) {
	if os.Getenv("ORCH_WINDOWS") == "" {
		t.Skip("make test-windows runs this test")
	}
	w := newWine(t)
	image := fmt.Sprint("windows-", os.Getpid())
	t.Cleanup(func() { removeImage(t, docker, image) })
	w.cluster = newCluster(t, lab.Options{Nodes: 1, Managers: 1, Datapath: lab.DatapathTC})
	w.boot(t)

	w.fail(t, "orch cluster create", "node", "ls")
	w.fail(t, "needs Linux", "lab", "up", "--nodes", "3")
	w.run(t, "n1", "user", "add", "ada", "--role", "admin", "--output", filepath.Join(w.dir, "ada.orch"))
	w.do(t, "context", "create", "lab", "--from", `C:\shop\ada.orch`)
	w.do(t, "context", "use", "lab")

	if err := os.Link(probeProgram, filepath.Join(w.dir, "probe")); err != nil {
		t.Fatal(err)
	}
	w.write(t, map[string]string{
		"compose.yaml": "\ufeffservices:\r\n  web:\r\n    build: .\r\n    image: ${IMAGE}\r\n    configs: [site]\r\n    stop_grace_period: 1s\r\n" +
			"configs:\r\n  site: {file: conf\\site.txt}\r\n",
		"bind.yaml":     "services: {web: {image: web, volumes: [./conf:/conf]}}",
		".env":          "\ufeffIMAGE=" + image + "\r\n",
		".dockerignore": "\ufeffconf/ignored.txt\r\n",
		"Dockerfile":    "FROM scratch\r\nCOPY probe /probe\r\nCOPY conf /conf\r\nRUN [\"/probe\", \"job\"]\r\nENTRYPOINT [\"/probe\"]\r\n",
		"conf/site.txt": "one\r\n", "conf/ignored.txt": "",
	})
	w.fail(t, `C:\shop\conf is a path of Windows`, "deploy", "-c", "bind.yaml")
	says(t, w.do(t, "deploy"), []string{"built on node n1", "shop_web: created"})
	w.do(t, "service", "logs", "shop_web")
	w.do(t, "cluster", "backup", `C:\shop\state.backup`)
	t.Run("exec", w.testExec)
	t.Run("cp", w.testCopy)
	t.Run("listen", w.testListeners)
	w.do(t, "stack", "rm", "shop")
}

func (w *wine) testExec(t *testing.T) {
	const bytes = "a\r\nb\n\x1a\x00\xff"
	var out strings.Builder
	cmd := w.command(t.Context(), "orch.exe", "exec", "-i", "shop_web", "/probe", "echo")
	cmd.Stdin, cmd.Stdout = strings.NewReader(bytes), &out
	if err := w.finish(cmd); cmd.ProcessState.ExitCode() != 1 || out.String() != bytes {
		t.Errorf("got %q, %v; want %q and the program's exit status 1", out.String(), err, bytes)
	}
}

func (w *wine) testCopy(t *testing.T) {
	w.write(t, map[string]string{"up/sub/file.txt": "up"})
	w.do(t, "cp", `C:\shop\up`, "shop_web:/conf/new")
	w.do(t, "cp", "shop_web:/conf", `.\down`)
	w.do(t, "cp", "shop_web:/site", `C:\shop\down`)
	got, down := make(map[string]string), filepath.Join(w.dir, "down")
	err := filepath.WalkDir(down, func(name string, entry os.DirEntry, err error) error {
		if err == nil && !entry.IsDir() {
			content, _ := os.ReadFile(name)
			got[strings.TrimPrefix(name, down)] = string(content)
		}
		return err
	})
	if diff := cmp.Diff(map[string]string{"/site.txt": "one\r\n", "/site": "one\r\n", "/new/sub/file.txt": "up"}, got); err != nil || diff != "" {
		t.Errorf("%v (-want +got):\n%s", err, diff)
	}
}

func (w *wine) testListeners(t *testing.T) {
	for url, args := range map[string][]string{
		"http://127.0.0.1:18080/whoami": {"port-forward", "shop_web", "18080:8080"},
		"http://127.0.0.1:18081/":       {"ui", "--port", "18081", "--no-open"},
	} {
		cmd := w.command(t.Context(), append([]string{"orch.exe"}, args...)...)
		out, _ := cmd.StdoutPipe()
		if err := w.Spawn(lab.ClientName, cmd); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { cmd.Wait() })
		if _, err := bufio.NewReader(out).ReadString('\n'); err != nil { // it listens
			t.Fatalf("orch %s: %v", args[0], err)
		}
		if said, err := w.Exec(t.Context(), lab.ClientName, probeProgram, "get", url); err != nil {
			t.Errorf("orch %s: %v\n%s", args[0], err, said)
		}
	}
}

// wine runs Windows programs on a lab's client, in C:\shop.
type wine struct {
	*cluster
	root   string // has Wine's unpacked packages
	prefix string // has the drive C:
	dir    string // is C:\shop
}

// newWine builds orch.exe, and downloads Wine at the first time. Debian 12's own Wine cannot start Go programs.
func newWine(t *testing.T) *wine {
	cache, err := os.UserCacheDir()
	if err != nil {
		t.Fatal(err)
	}
	a := debian.Archive{Suite: "trixie", Dir: filepath.Join(cache, "orch", "wine")}
	if _, err := os.Stat(a.Root()); err != nil {
		if err := a.Update(t.Context()); err != nil {
			t.Fatal(err)
		}
		// Programs without windows need none of the other libraries.
		if err := a.Unpack(t.Context(), []string{"wine64", "libwine", "libc6", "libgcc-s1", "libunwind8", "liblzma5", "zlib1g", "libz-mingw-w64"}, completeWine); err != nil {
			t.Fatal(err)
		}
	}
	w := &wine{root: a.Root(), prefix: t.TempDir()}
	w.dir = filepath.Join(w.prefix, "drive_c", "shop")
	build := exec.CommandContext(t.Context(), "go", "build", "-trimpath", "-o", w.dir+"/", "github.com/orch-dev/orch/cmd/orch")
	build.Env = append(os.Environ(), "CGO_ENABLED=0", "GOOS=windows", "GOARCH=amd64")
	if _, err := debian.Output(build); err != nil {
		t.Fatal(err)
	}
	return w
}

// completeWine does the work of libwine's script, and creates the mount points of inWine.
func completeWine(root string) error {
	zlib, err := os.ReadFile(filepath.Join(root, "usr/x86_64-w64-mingw32/lib/zlib1.dll"))
	if err != nil {
		return err
	}
	copy(zlib[64:], "Wine builtin DLL"+strings.Repeat("\x00", 16))
	err = os.WriteFile(filepath.Join(root, "usr/lib/x86_64-linux-gnu/wine/x86_64-windows/zlib1.dll"), zlib, 0o644)
	for _, dir := range []string{"dev", "proc", "tmp", "run", "prefix"} {
		err = errors.Join(err, os.MkdirAll(filepath.Join(root, dir), 0o755))
	}
	return err
}

// boot starts Wine's server until the test ends, and creates the prefix.
func (w *wine) boot(t *testing.T) {
	t.Cleanup(func() { w.finish(w.program(context.Background(), "wineserver64", "--kill")) })
	for _, args := range [][]string{{"wineserver64", "--persistent"}, {"wine64", "wineboot", "--init"}} {
		if err := w.finish(w.program(t.Context(), args...)); err != nil {
			t.Fatalf("%s: %v", args, err)
		}
	}
}

// inWine runs a program among Wine's packages. Its arguments are their root, the prefix, and the command.
const inWine = `root=$1 prefix=$2; shift 2
	mount --rbind /dev "$root/dev"; mount --rbind /proc "$root/proc"; mount --bind "$prefix" "$root/prefix"
	exec unshare --root "$root" --wd /prefix/drive_c/shop "$@"`

// program returns a command for one of Wine's programs.
func (w *wine) program(ctx context.Context, args ...string) *exec.Cmd {
	clean := []string{"-i", "PATH=" + os.Getenv("PATH"), "HOME=/prefix", "WINEPREFIX=/prefix", "WINEDEBUG=-all", "WINEDLLOVERRIDES=mscoree,mshtml=",
		"WINESERVER=/usr/lib/wine/wineserver64", "unshare", "--mount", "sh", "-ec", inWine, "sh", w.root, w.prefix, "/usr/lib/wine/" + args[0]}
	return exec.CommandContext(ctx, "env", append(clean, args[1:]...)...)
}

func (w *wine) command(ctx context.Context, args ...string) *exec.Cmd {
	return w.program(ctx, append([]string{"wine64"}, args...)...)
}

func (w *wine) finish(cmd *exec.Cmd) error {
	if err := w.Spawn(lab.ClientName, cmd); err != nil {
		return err
	}
	return cmd.Wait()
}

func (w *wine) try(t *testing.T, args []string) (string, error) {
	var out strings.Builder
	cmd := w.command(t.Context(), append([]string{"orch.exe"}, args...)...)
	cmd.Stdout, cmd.Stderr = &out, &out
	err := w.finish(cmd)
	return out.String(), err
}

// do runs an orch command, which must succeed.
func (w *wine) do(t *testing.T, args ...string) string {
	t.Helper()
	out, err := w.try(t, args)
	if err != nil {
		t.Fatalf("orch %s: %v\n%s", strings.Join(args, " "), err, out)
	}
	return out
}

// fail runs an orch command, which must fail with this message.
func (w *wine) fail(t *testing.T, message string, args ...string) {
	t.Helper()
	if out, err := w.try(t, args); err == nil || !strings.Contains(out, message) {
		t.Errorf("orch %s: %v, want it to fail with %q\n%s", strings.Join(args, " "), err, message, out)
	}
}

func (w *wine) write(t *testing.T, files map[string]string) {
	t.Helper()
	for name, content := range files {
		name = filepath.Join(w.dir, name)
		if err := os.MkdirAll(filepath.Dir(name), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(name, []byte(content), 0o644); err != nil {
			t.Fatal(err)
		}
	}
}
