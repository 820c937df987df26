package crash

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/google/go-cmp/cmp"
)

func quoteOf(t *testing.T, output string) string {
	t.Helper()
	var out Output
	for line := range strings.Lines(output) {
		_, _ = io.WriteString(&out, line)
	}
	quote := out.Quote()
	if len(quote) > maxQuote || !utf8.ValidString(quote) {
		t.Errorf("the quote is invalid, or too long with %d bytes:\n%s", len(quote), quote)
	}
	return quote
}

func firstLine(text string) string {
	line, _, _ := strings.Cut(text, "\n")
	return line
}

func recorded(t *testing.T, name string) string {
	t.Helper()
	output, err := os.ReadFile(filepath.Join("testdata", name+".txt"))
	if err != nil {
		t.Fatal(err)
	}
	return string(output)
}

// The files have the real output of small programs.
func TestCauseOfRealCrashes(t *testing.T) {
	for name, want := range map[string]string{
		"node-module":   "Error: Cannot find module 'left-pad'",
		"node-npm":      "Error: Cannot find module 'left-pad'",
		"node-import":   "Error [ERR_MODULE_NOT_FOUND]: Cannot find package 'left-pad' imported from /app/web.mjs",
		"node-deep":     "TypeError: Cannot read properties of undefined (reading 'total')",
		"node-chain":    "[cause]: Error: ENOENT: no such file or directory, open '/app/settings.json'",
		"node-syntax":   "SyntaxError: Unexpected token ','",
		"node-text":     "PORT is unset",
		"python-module": "ModuleNotFoundError: No module named 'left_pad'",
		"python-deep":   "Misconfigured: SECRET_KEY is empty",
		"python-chain":  "RuntimeError: DATABASE_URL is not set",
		"python-syntax": "SyntaxError: invalid syntax",
		"java-class":    "Caused by: java.lang.ClassNotFoundException: shop.Main",
		"java-deep":     `Exception in thread "main" java.lang.StackOverflowError`,
		"java-chain":    "Caused by: java.io.FileNotFoundException: /app/db.properties (No such file or directory)",
		"java-syntax":   "Syntax.java:1: error: ';' expected",
		"php-module":    "PHP Fatal error:  Uncaught Error: Failed opening required 'vendor/autoload.php' (include_path='.:/usr/share/php') in /app/web.php:1",
		"php-deep":      `Fatal error: Uncaught Error: Class "Redis2" not found in /app/deep.php:4`,
		"php-chain":     "PHP Fatal error:  Uncaught DivisionByZeroError: Division by zero in /app/chain.php:1",
		"php-syntax":    `PHP Parse error:  syntax error, unexpected token "echo", expecting "," or ";" in /app/syntax.php on line 1`,
		"go-goroutines": "panic: runtime error: invalid memory address or nil pointer dereference",
		"go-again":      "panic: no tenant",
		"go-deadlock":   "fatal error: all goroutines are asleep - deadlock!",
		"go-log":        "2027/01/08 11:33:52 open /app/shop.yaml: no such file or directory",
		"go-flag":       "flag provided but not defined: -port",
		"sh-missing":    "sh: 1: gunicorn: not found",
	} {
		t.Run(name, func(t *testing.T) {
			output := recorded(t, name)
			busy := strings.Repeat("GET /cart 200\nError: the cart is empty\n", 1000)
			for _, text := range []string{output, busy + strings.Repeat("GET / 200\n", maxLater) + output} {
				if got := firstLine(quoteOf(t, text)); got != want {
					t.Errorf("the cause in %d bytes is %q, want %q", len(text), got, want)
				}
			}
		})
	}
}

func TestQuote(t *testing.T) {
	const frame = "\tat Shop.walk(Shop.java:4)\n"
	for name, tt := range map[string]struct{ output, want string }{
		"no output":          {" \n\n", ""},
		"one line":           {"boom\n", "boom"},
		"no word of failure": {"starting\r\ngood bye", "good bye\nstarting\ngood bye"},
		"colours":            {"\x1b[31mError: no port\x1b[0m\nbye\n", "Error: no port\nbye"},
		"only a trace":       {frame, "at Shop.walk(Shop.java:4)"},
		"a long trace": {
			"starting\nError: deep\n" + strings.Repeat(frame, 100) + "bye\n",
			"Error: deep\nstarting\nError: deep\n" + strings.Repeat(frame, 12) + "...\n" + strings.Repeat(frame, 4) + "bye",
		},
		// Viewers get no line with a password, but a part of a password would not be recognized.
		"a long line ends before a word": {
			"Error: " + strings.Repeat("é", 135) + " postgres://shop:correct-horse-battery@db/shop\n",
			"Error: " + strings.Repeat("é", 135) + "...",
		},
	} {
		t.Run(name, func(t *testing.T) {
			if diff := cmp.Diff(tt.want, quoteOf(t, tt.output)); diff != "" {
				t.Errorf("(-want +got):\n%s", diff)
			}
		})
	}
}

func TestOutputIsBounded(t *testing.T) {
	var out Output
	line := strings.Repeat("x", 1000) + "\n"
	for range 3000 {
		_, _ = io.WriteString(&out, line)
	}
	_, _ = io.WriteString(&out, "panic: at last\n"+line)
	quote := out.Quote()
	if len(out.text) > 2*maxKept || len(quote) > maxQuote || firstLine(quote) != "panic: at last" {
		t.Errorf("%d bytes are kept, and the quote has %d:\n%s", len(out.text), len(quote), quote)
	}
}
