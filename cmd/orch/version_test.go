package main

import (
	"os"
	"regexp"
	"runtime/debug"
	"strings"
	"testing"
)

func TestVersionOf(t *testing.T) {
	for _, c := range []struct{ commit, module, want string }{
		{"0123456789ab.dirty", "(devel)", "+0123456789ab.dirty"}, // make
		{"", "v0.0.0-20261226050850-0123456789ab", "+0123456789ab"},
		{"", "v0.2.1-0.20261226050850-0123456789ab+dirty", "+0123456789ab.dirty"},
		{"", "v0.3.0", "+v0.3.0"},
		{"", "(devel)", ""},
		{"", "", ""},
	} {
		if got := versionOf(c.commit, &debug.BuildInfo{Main: debug.Module{Version: c.module}}); got != release+c.want {
			t.Errorf("commit %q, module version %q: %q, want %q", c.commit, c.module, got, release+c.want)
		}
	}
	if got := versionOf("", nil); got != release {
		t.Errorf("no build information: %q", got)
	}
}

// Go takes only a tag with three numbers, and the workflow release must start for that tag.
func TestReleaseMakesATag(t *testing.T) {
	const tag = `v[0-9]+.[0-9]+.[0-9]+` // as a filter of GitHub, where a dot is a dot
	if !regexp.MustCompile("^" + strings.ReplaceAll(tag, ".", `\.`) + "$").MatchString("v" + release) {
		t.Errorf("the version %s does not have three numbers", release)
	}
	for file, want := range map[string]string{".github/workflows/release.yml": `tags: ["` + tag + `"]`, "README.md": "version " + release + ","} {
		if text, err := os.ReadFile("../../" + file); err != nil || !strings.Contains(string(text), want) {
			t.Errorf("%s lacks %q: %v", file, want, err)
		}
	}
}
