package remote

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/orch-dev/orch/pkg/base/shell"
)

// sudoLogin logs in as the user al, whose password is "open $esame". Only the login's mount namespace has that
// account, and the rule of sudo.
const sudoLogin = `mount -t tmpfs tmpfs /run
mkdir /run/upper /run/work
mount -t overlay -o lowerdir=/etc,upperdir=/run/upper,workdir=/run/work overlay /etc
echo 'al:x:54321:54321::/:/bin/sh' >>/etc/passwd
echo 'al:x:54321:' >>/etc/group
echo 'al:$5$test$uGdz8q1SPLfjfgr7bVuLt1Y9AsYgoNKifTM6s.irMP7:20000::::::' >>/etc/shadow
printf '%%s required pam_unix.so nodelay\n' auth account session >/etc/pam.d/sudo
rm -f /etc/sudoers-rs
printf 'Defaults use_pty\n%%s\n' %s >/etc/sudoers
chmod 440 /etc/sudoers
cd /
exec setpriv --reuid 54321 --regid 54321 --clear-groups env PATH=/usr/bin:/bin sh -c "$SSH_ORIGINAL_COMMAND"`

func TestSudoRS(t *testing.T) {
	if os.Getenv("ORCH_UUTILS") == "" {
		t.Skip("make test-uutils runs this test")
	}
	const right = "open $esame"
	for _, c := range []struct {
		name, rule string
		answers    []string // the test expects a question for each
		want       error
	}{
		{"no password", "al ALL=(ALL) NOPASSWD: ALL", nil, nil},
		{"a password", "al ALL=(ALL) ALL", []string{right}, nil},
		{"a mistyped password", "al ALL=(ALL) ALL", []string{"wrong", right}, nil},
		{"three wrong passwords", "al ALL=(ALL) ALL", []string{"a", "b", "c"}, ErrNotRoot},
		{"no rule", "root ALL=(ALL) ALL", []string{right}, ErrNotRoot},
		{"only another command", "al ALL=(ALL) /usr/bin/id", []string{right}, ErrNotRoot},
	} {
		t.Run(c.name, func(t *testing.T) {
			dir := loginSite(t)
			writeProgram(t, dir, "login", "exec unshare --mount sh -ec "+shell.Quote(fmt.Sprintf(sudoLogin, shell.Quote(c.rule))))
			asked := 0
			console.ask = func(context.Context, string) (string, error) {
				if asked == len(c.answers) {
					return "", errors.New("asked again")
				}
				asked++
				return c.answers[asked-1], nil
			}
			input := strings.Repeat("\x00\xff\r\n", 1<<18)
			out, err := closedLater(t, "good").Run(t.Context(), "id -u; "+CopyInput, strings.NewReader(input))
			t.Log(err)
			if !errors.Is(err, c.want) || asked != len(c.answers) {
				t.Fatalf("after %d questions: %v, want %v after %d", asked, err, c.want, len(c.answers))
			}
			if err == nil && out != "0\n"+input {
				t.Errorf("got %d bytes: %.40q", len(out), out)
			}
		})
	}
}
