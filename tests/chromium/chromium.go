// Package chromium drives a headless Chromium, for tests of the web page.
package chromium

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/cdproto/page"
	"github.com/chromedp/chromedp"

	"github.com/orch-dev/orch/tests/need"
)

const (
	// patience only ends a wait for something that never happens.
	patience = 90 * time.Second
	// axeScript is installed by packaging/deps.sh.
	axeScript = "/var/cache/orch-tests/axe-core/axe.min.js"
)

// Tab is a browser with one tab. It confirms all questions, unless Decline says otherwise, and fails the test on errors in scripts.
type Tab struct {
	t        *testing.T
	ctx      context.Context
	declined chan chan string // has an element if the next question is to be declined
}

// Start starts a browser for the time of the test, in a network namespace unless that is empty. The
// browser resolves no names, and reaches only 127.0.0.1 and hosts. It trusts all certificates.
func Start(t *testing.T, netns string, hosts ...string) *Tab {
	t.Helper()
	program := need.Program(t, "chromium")
	rules := "MAP * ~NOTFOUND, EXCLUDE " + strings.Join(append(hosts, "127.0.0.1"), ", EXCLUDE ")
	home := tempHome(t)
	options := append(chromedp.DefaultExecAllocatorOptions[:],
		chromedp.ExecPath(program), chromedp.DisableGPU, chromedp.IgnoreCertErrors, chromedp.StartTimeout(patience),
		chromedp.Flag("host-resolver-rules", rules), chromedp.Flag("no-proxy-server", true), chromedp.Flag("no-sandbox", os.Geteuid() == 0),
		chromedp.Flag("disable-quic", true), chromedp.Flag("disable-component-update", true), chromedp.Env("HOME="+home),
		chromedp.ModifyCmdFunc(func(cmd *exec.Cmd) {
			cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
			if netns != "" {
				entered := exec.Command("nsenter", append([]string{"--net=" + netns}, cmd.Args...)...)
				cmd.Path, cmd.Args, cmd.Err = entered.Path, entered.Args, entered.Err
			}
		}))
	allocator, release := chromedp.NewExecAllocator(context.Background(), options...)
	ctx, _ := chromedp.NewContext(allocator)
	if err := chromedp.Do(ctx); err != nil {
		release()
		t.Fatalf("start the browser: %v", err)
	}
	tab, watched := &Tab{t, ctx, make(chan chan string, 1)}, make(chan struct{})
	messages, dialogs := chromedp.Console(ctx), chromedp.Events(ctx, page.JavascriptDialogOpening)
	go func() {
		defer close(watched)
		for m, err := range messages {
			if err != nil {
				return
			}
			if m.Type == chromedp.ConsoleException || strings.Contains(m.Text, "Content Security Policy") {
				t.Errorf("in the browser: %s", m.Text)
			}
		}
	}()
	go func() {
		for dialog, err := range dialogs {
			if err != nil {
				return
			}
			tab.answer(dialog.Message)
		}
	}()
	t.Cleanup(func() {
		closing, cancel := context.WithTimeout(ctx, patience)
		defer cancel()
		_ = chromedp.Cancel(closing) // release kills a browser that does not close
		release()
		<-watched
	})
	tab.Look(Wide, false)
	return tab
}

// answer closes the dialog with a question.
func (b *Tab) answer(question string) {
	accept := true
	select {
	case asked := <-b.declined:
		accept = false
		asked <- question
	default:
	}
	_, _ = chromedp.Call(b.ctx, page.HandleJavaScriptDialog, page.HandleJavaScriptDialogParams{Accept: accept}) // the click fails otherwise
}

// Decline calls act, declines the question that follows, and returns its text.
func (b *Tab) Decline(act func()) string {
	b.t.Helper()
	asked := make(chan string, 1)
	b.declined <- asked
	act()
	select {
	case question := <-asked:
		return question
	case <-time.After(patience):
		<-b.declined
		b.t.Fatalf("no question after %v; the page says: %s", patience, b.Texts("main, #notice"))
		return ""
	}
}

// tempHome returns a directory for the time of the test. The browser's helpers, such as its crash
// reporter, may still write there after it has closed. With t.TempDir that would fail the test.
func tempHome(t *testing.T) string {
	t.Helper()
	home, err := os.MkdirTemp("", "orch-chromium")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		for start := time.Now(); os.RemoveAll(home) != nil && time.Since(start) < patience; {
			time.Sleep(100 * time.Millisecond)
		}
	})
	return home
}

// For returns the same tab for a subtest.
func (b *Tab) For(t *testing.T) *Tab { return &Tab{t, b.ctx, b.declined} }

func run[T any](b *Tab, action chromedp.Action[T]) T {
	b.t.Helper()
	ctx, cancel := context.WithTimeout(b.ctx, patience)
	defer cancel()
	result, err := chromedp.Run(ctx, action)
	if err != nil {
		b.t.Fatalf("browser: %v", err)
	}
	return result
}

// Eval returns the value of a JavaScript expression, or of its promise. Arguments fill in its %s as JSON.
func Eval[T any](b *Tab, expression string, args ...any) T {
	b.t.Helper()
	for i, arg := range args {
		text, err := json.Marshal(arg)
		if err != nil {
			b.t.Fatal(err)
		}
		args[i] = text
	}
	if len(args) > 0 {
		expression = fmt.Sprintf(expression, args...)
	}
	return run(b, chromedp.Evaluate[T](expression, chromedp.EvalAwaitPromise))
}

// Open loads an address as a new document.
func (b *Tab) Open(address string) {
	b.t.Helper()
	run(b, chromedp.Steps(chromedp.Navigate("about:blank"), chromedp.Navigate(address)))
}

// Texts returns the texts of the elements that a selector matches, with single spaces.
func (b *Tab) Texts(selector string) []string {
	b.t.Helper()
	return Eval[[]string](b, `[...document.querySelectorAll(%s)].map(e => e.textContent.replace(/\s+/g, ' ').trim())`, selector)
}

// Rows returns cells of a table's body, by their numbers from 0, separated by spaces. Notes are left out.
func (b *Tab) Rows(table string, cells ...int) []string {
	b.t.Helper()
	return Eval[[]string](b, `[...document.querySelectorAll(%s)].map(row => %s.map(i => row.cells[i].firstChild?.textContent ?? '').join(' '))`, table+" tbody tr", cells)
}

// Await waits until an element that the selector matches has a text.
func (b *Tab) Await(selector, text string) {
	b.t.Helper()
	for start := time.Now(); ; time.Sleep(20 * time.Millisecond) {
		for _, have := range b.Texts(selector) {
			if strings.Contains(have, text) {
				return
			}
		}
		if time.Since(start) > patience {
			b.t.Fatalf("no %s with %q after %v; the page says: %s", selector, text, patience, b.Texts("header, #lost, main, #notice"))
		}
	}
}

// Press waits for an element, gives it the focus, and presses Enter. A click could miss a row that moves.
func (b *Tab) Press(selector string) {
	b.t.Helper()
	b.Type(selector, "\r")
}

// Type waits for an element and types into it, in place of its text.
func (b *Tab) Type(selector, keys string) {
	b.t.Helper()
	b.Await(selector, "")
	Eval[bool](b, `(e => (e.focus(), e.select?.(), true))(document.querySelector(%s))`, selector)
	b.Keys(keys)
}

// Keys presses keys.
func (b *Tab) Keys(keys string) {
	b.t.Helper()
	run(b, chromedp.KeyEvent(keys))
}

// Widths of a laptop and of a phone, in pixels.
const Wide, Narrow = 1280, 375

// Look sets the width and the colour scheme.
func (b *Tab) Look(width int64, dark bool) {
	b.t.Helper()
	scheme := map[bool]string{false: "light", true: "dark"}[dark]
	run(b, chromedp.Steps(chromedp.EmulateViewport(width, 720), chromedp.Func(func(ctx context.Context, _ *chromedp.Target) error {
		_, err := chromedp.Call(ctx, emulation.SetEmulatedMedia, emulation.SetEmulatedMediaParams{
			Features: []*emulation.MediaFeature{{Name: "prefers-color-scheme", Value: scheme}},
		})
		return err
	})))
}

// Examine checks the present view, wide in light and narrow in dark colours: axe must find nothing,
// nothing may be cut off, and no word may be split between lines. If ORCH_SCREENSHOTS names a directory, it checks all four
// combinations and saves their pictures there.
func (b *Tab) Examine(name string) {
	b.t.Helper()
	if !Eval[bool](b, `'axe' in window`) {
		script, err := os.ReadFile(axeScript)
		if err != nil {
			b.t.Fatalf("%v: run `make deps`", err)
		}
		Eval[bool](b, string(script)+";true")
	}
	pictures := os.Getenv("ORCH_SCREENSHOTS")
	for _, look := range []struct {
		name         string
		width        int64
		dark, always bool
	}{{"narrow-dark", Narrow, true, true}, {"narrow-light", Narrow, false, false}, {"wide-dark", Wide, true, false}, {"wide-light", Wide, false, true}} {
		if !look.always && pictures == "" {
			continue
		}
		b.Look(look.width, look.dark)
		for _, fault := range Eval[[]string](b, faults) {
			b.t.Errorf("%s, %s: %s", name, look.name, fault)
		}
		if pictures != "" {
			if err := os.WriteFile(filepath.Join(pictures, name+"-"+look.name+".png"), run(b, chromedp.FullScreenshot(100)), 0o644); err != nil {
				b.t.Fatal(err)
			}
		}
	}
}

// faults lists what axe finds, what is too wide, and broken words. The view stands still meanwhile: axe would
// blame elements that are removed while it runs.
const faults = `(async () => {
	const live = document.getElementById('live');
	const paused = live.checkVisibility({visibilityProperty: true}) && live.ariaPressed === 'true';
	if (paused) live.click();
	const {violations} = await axe.run({resultTypes: ['violations']});
	const cut = [document.documentElement, ...document.querySelectorAll('.card')].filter(e => e.scrollWidth > e.clientWidth + 1);
	const broken = [], range = new Range();
	for (const walker = document.createTreeWalker(document.body, NodeFilter.SHOW_TEXT); walker.nextNode();) {
		const text = walker.currentNode;
		for (const word of text.parentElement.closest('#log, script') ? [] : text.data.matchAll(/\w+/g)) {
			range.setStart(text, word.index);
			range.setEnd(text, word.index + word[0].length);
			if (word[0].length < 32 && new Set([...range.getClientRects()].map(line => line.top)).size > 1) broken.push('broken word: ' + word[0]);
		}
	}
	if (paused) live.click();
	return [...violations.map(v => v.id + ': ' + v.help + ': ' + v.nodes[0].html), ...cut.map(e => 'too wide: ' + e.nodeName + ' ' + e.id), ...broken];
})()`
