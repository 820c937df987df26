package api

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// Every procedure is declared by a row of the table.
func TestEveryProcedureHasARow(t *testing.T) {
	files, err := filepath.Glob("*.go")
	if err != nil {
		t.Fatal(err)
	}
	named, rows := regexp.MustCompile(`\b(Call[A-Z]\w*|var \w+Path) += .*`), 0
	for _, name := range files {
		text, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		for _, line := range named.FindAllString(string(text), -1) {
			if !strings.Contains(line, `("/orch.`) {
				t.Errorf("%s: %s: give it a row in procedures.go", name, line)
				continue
			}
			rows++
		}
	}
	if rows != len(Procedures) {
		t.Errorf("%d rows have %d different paths", rows, len(Procedures))
	}
}

// A path shows whether managers or nodes answer. Viewers change nothing. Managers look up a user's
// permissions in the state, so a node that answers a user itself must ask its manager.
func TestRows(t *testing.T) {
	askManager := []string{CallInfo.Path, CallImageOffer.Path, CallImageUpload.Path, CallImageCommit.Path}
	for path, p := range Procedures {
		if ofCluster := strings.HasPrefix(path, "/orch.cluster/"); ofCluster == (p.By == ByNode) {
			t.Errorf("%s: the path does not match the answerer", path)
		}
		if p.Access == AccessViewer && p.Effect == Writes {
			t.Errorf("%s: viewers may write", path)
		}
		forUsers := p.Access == AccessViewer || p.Access == AccessAdmin || p.Access == AccessKnown
		if forUsers && p.By == ByNode && !slices.Contains(askManager, path) {
			t.Errorf("%s: users may call it without a look-up of their permissions", path)
		}
	}
	if p := Procedures["/orch.cluster/NotThere"]; p.Access != AccessManager || p.By != ByLeader || p.Effect != Writes {
		t.Errorf("unknown path: %+v", p)
	}
}
