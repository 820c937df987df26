package remote

import (
	"context"
	"errors"
	"fmt"
	"os"
	"regexp"
	"strings"
	"sync"

	"golang.org/x/term"
)

// becomeRoot replaces the shell with one that sudo starts, unless the user is root.
func (s *loginShell) becomeRoot(ctx context.Context, destination string) error {
	way, err := s.run(ctx, `if [ "$(id -u)" = 0 ]; then echo root
elif ! command -v sudo >/dev/null; then echo none
elif sudo -n sh -c : 2>/dev/null; then echo sudo
fi`, nil)
	switch way = strings.TrimSpace(way); {
	case err != nil || way == "root":
		return err
	case way == "none":
		return fmt.Errorf("%w: the machine has no sudo; log in as root", ErrNotRoot)
	case way == "sudo":
		_, err = s.exchange(ctx, "exec sudo -n "+s.loop(), nil)
		return err
	}
	password, err := s.sudoPassword(ctx, destination)
	if err == nil {
		_, err = s.exchange(ctx, "exec "+sudoWithPassword+s.loop(), []byte(password+"\n"))
	}
	return err
}

// sudoWithPassword always reads a password from standard input, so that the shell never gets it as a request.
const sudoWithPassword = "sudo -k -S -p '' "

// forbidden matches the words of sudo and sudo-rs for a user whom no password will help.
var forbidden = regexp.MustCompile(`sudoers|is not allowed to|may not run|I'm afraid I can't`)

// sudoPassword returns a password that sudo accepts. It tries the previous machine's password before it asks.
func (s *loginShell) sudoPassword(ctx context.Context, destination string) (string, error) {
	if console.ask == nil {
		return "", fmt.Errorf("%w: sudo needs a password, and there is no terminal to ask for it; log in as root, or allow sudo with NOPASSWD", ErrNotRoot)
	}
	for attempt := 1; ; attempt++ {
		var err error
		if console.password == "" {
			if console.password, err = console.ask(ctx, "Password for sudo on "+destination+": "); err != nil {
				return "", err
			}
		}
		_, err = s.run(ctx, sudoWithPassword+"sh -c :", []byte(console.password+"\n"))
		refusal, refused := errors.AsType[*ScriptError](err)
		if !refused {
			return console.password, err
		}
		if console.password = ""; attempt == 3 || forbidden.MatchString(refusal.Stderr) {
			return "", fmt.Errorf("%w: %s", ErrNotRoot, lastLines(refusal.Stderr, 2, "; "))
		}
	}
}

// prompter is the user's terminal, which all connections share.
type prompter struct {
	mu sync.Mutex
	// ask reads a password. It is nil without a terminal.
	ask      func(ctx context.Context, prompt string) (string, error)
	password string
}

var console = newPrompter()

func newPrompter() *prompter {
	if !term.IsTerminal(int(os.Stdin.Fd())) {
		return &prompter{}
	}
	return &prompter{ask: readPassword}
}

// reserve lets one connection at a time use the terminal, so that the prompts of ssh and sudo do not mix.
func (p *prompter) reserve() (release func()) {
	if p.ask == nil {
		return func() {}
	}
	p.mu.Lock()
	return p.mu.Unlock
}

func readPassword(ctx context.Context, prompt string) (string, error) {
	fd := int(os.Stdin.Fd())
	before, err := term.GetState(fd)
	if err != nil {
		return "", err
	}
	fmt.Fprint(os.Stderr, prompt)
	defer fmt.Fprintln(os.Stderr)
	typed := make(chan []byte, 1)
	go func() {
		password, _ := term.ReadPassword(fd) // sudo refuses an empty one
		typed <- password
	}()
	select {
	case password := <-typed:
		return string(password), nil
	case <-ctx.Done():
		return "", errors.Join(ctx.Err(), term.Restore(fd, before))
	}
}
