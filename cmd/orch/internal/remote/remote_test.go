package remote

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/base/shell"
	"github.com/orch-dev/orch/tests/need"
)

func TestParse(t *testing.T) {
	for _, good := range []string{"a", "root@a.example", "me@corp@a", `corp\me@a`, "root@2001:db8::1", "ssh://me@a:2222", "ssh://[2001:db8::1]:22"} {
		if h, err := Parse(good); err != nil || h.String() != good {
			t.Errorf("Parse(%q) = %v, %v", good, h, err)
		}
	}
	for _, bad := range []string{"", "-v", "-l@a", "me@-a", "@a", "me@", "a:22", "a b", "a,b", "tcp://a", "ssh://", "ssh://-a", "ssh://a/dir", "ssh://me:secret@a"} {
		if _, err := Parse(bad); err == nil {
			t.Errorf("Parse(%q) succeeds", bad)
		}
	}
}

// loginSite makes ssh reach a real sshd, without a port. The destination "good" works, and the others fail as
// their names say. Programs in the returned directory hide the machine's own.
func loginSite(t *testing.T) (dir string) {
	t.Helper()
	need.Root(t)
	need.Program(t, "/usr/sbin/sshd")
	ssh := need.Program(t, "ssh")
	dir = t.TempDir()
	setup := exec.Command("sh", "-ec", `mkdir -p /run/sshd
for key in host user other; do ssh-keygen -q -t ed25519 -N '' -f $key; done
echo "good,wrong-key $(cat host.pub)" >known
echo "changed $(cat other.pub)" >>known
cat >login <<END
echo Welcome; printf 'no line end'; echo a warning >&2
PATH=$PWD:\$PATH exec sh -c "\$SSH_ORIGINAL_COMMAND"
END
cat >sshd_config <<END
HostKey $PWD/host
AuthorizedKeysFile $PWD/user.pub
AuthenticationMethods publickey
StrictModes no
ForceCommand sh $PWD/login
END
cat >config <<END
Host unreachable
  ProxyCommand false
Host wrong-key
  IdentityFile $PWD/other
Host * !wrong-key
  IdentityFile $PWD/user
Host *
  ProxyCommand /usr/sbin/sshd -i -f $PWD/sshd_config
  UserKnownHostsFile $PWD/known
  IdentitiesOnly yes
  BatchMode yes
END`)
	setup.Dir = dir
	if out, err := setup.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	writeProgram(t, dir, "ssh", fmt.Sprintf(`exec %s -F %s/config "$@"`, ssh, dir))
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
	before := console
	console = &prompter{}
	t.Cleanup(func() { console = before })
	return dir
}

func writeProgram(t *testing.T, dir, name, script string) {
	t.Helper()
	if err := os.WriteFile(filepath.Join(dir, name), []byte("#!/bin/sh\n"+script+"\n"), 0o755); err != nil {
		t.Fatal(err)
	}
}

func closedLater(t *testing.T, destination string) *Host {
	h := &Host{destination: destination}
	t.Cleanup(h.Close)
	return h
}

func TestRun(t *testing.T) {
	loginSite(t)
	h := closedLater(t, "good")
	odd := "it's \"$x\" \\n \\c %s !\n\tü"
	binary := strings.Repeat("\x00\xff\n", 1<<18)
	for _, c := range []struct {
		script, stdin, want string
		wantErr             *ScriptError
	}{
		{script: "printf %s " + shell.Quote(odd), want: odd},
		{script: "cat", stdin: binary, want: binary},
		{script: "echo unread", stdin: binary, want: "unread\n"},
		{script: "echo a; echo why >&2; (exit 255); echo b", want: "a\n", wantErr: &ScriptError{255, "why"}},
		{script: "cat; exit", want: ""},
		{script: "cat /proc/[0-9]*/cmdline 2>/dev/null | grep -ac 'hidden-[w]ord' || : hidden-word", want: "0\n"},
	} {
		got, err := h.Run(t.Context(), c.script, strings.NewReader(c.stdin))
		gotErr, _ := errors.AsType[*ScriptError](err)
		if got != c.want || !cmp.Equal(gotErr, c.wantErr) || err != nil && gotErr == nil {
			t.Errorf("%s: %.80q, %v", c.script, got, err)
		}
	}
}

func TestLoginFailures(t *testing.T) {
	loginSite(t)
	for destination, want := range map[string]error{
		"wrong-key": ErrRefused, "unknown": ErrUnknownHostKey, "changed": ErrChangedHostKey, "unreachable": ErrUnreachable,
	} {
		if _, err := closedLater(t, destination).Run(t.Context(), "true", nil); !errors.Is(err, want) {
			t.Errorf("%s: %v, want %v", destination, err, want)
		}
	}
}

func TestScriptOutlivesItsConnection(t *testing.T) {
	dir := loginSite(t)
	h := closedLater(t, "good")
	if _, err := h.Run(t.Context(), "mkfifo "+dir+"/go-on", nil); err != nil {
		t.Fatal(err)
	}
	err := h.RunToEnd(t.Context(), fmt.Sprintf("cd %s; kill -9 %d; cat go-on; echo whole >result", dir, h.shell.ssh.Process.Pid))
	if !errors.Is(err, ErrBroken) {
		t.Fatalf("got %v, want a broken connection", err)
	}
	if _, err := h.Run(t.Context(), "echo output >"+dir+"/go-on", nil); err != nil {
		t.Fatal(err)
	}
	err = h.RunToEnd(t.Context(), "cat "+dir+"/result; false")
	if err == nil || err.Error() != "good: whole" {
		t.Errorf("the next script has not waited for the first: %v", err)
	}
}

func TestSudoPasswordIsAskedOnce(t *testing.T) {
	dir := loginSite(t)
	writeProgram(t, dir, "id", "echo 1000")
	writeProgram(t, dir, "sudo", `[ "$1" != -n ] && read -r password && [ "$password" = 'open $esame' ] && shift 4 && BY=sudo exec "$@"`)
	if _, err := closedLater(t, "good").Run(t.Context(), "true", nil); !errors.Is(err, ErrNotRoot) {
		t.Errorf("without a terminal: %v", err)
	}
	answers := []string{"wrong", "open $esame"}
	console.ask = func(context.Context, string) (answer string, _ error) {
		if len(answers) == 0 {
			return "", errors.New("asked again")
		}
		answer, answers = answers[0], answers[1:]
		return answer, nil
	}
	for range 2 {
		if out, err := closedLater(t, "good").Run(t.Context(), "echo $BY; cat", strings.NewReader("input")); out != "sudo\ninput" || err != nil {
			t.Errorf("got %q, %v", out, err)
		}
	}
}

// Ubuntu has sudo-rs since 25.10.
func TestSudoThatForbids(t *testing.T) {
	dir := loginSite(t)
	writeProgram(t, dir, "id", "echo 1000")
	writeProgram(t, dir, "sudo", `echo "sudo: I'm sorry al. I'm afraid I can't do that" >&2; exit 1`)
	asked := 0
	console.ask = func(context.Context, string) (string, error) { asked++; return "right", nil }
	if _, err := closedLater(t, "good").Run(t.Context(), "true", nil); !errors.Is(err, ErrNotRoot) || asked != 1 {
		t.Errorf("after %d questions: %v", asked, err)
	}
}
