package deps

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

const (
	useSleep   = "a sleep that a context ends: use wait.Sleep or wait.Poll"
	useUntil   = "a loop that waits for a change: use Replica.Await or wait.Until"
	useBackoff = "a growing pause: use wait.Backoff"
	useAtomic  = "os.Rename: use atomicfile.Write, or list the file in movers if it moves what exists already"
)

// movers are the files that rename something else than a file that they have just written.
var movers = []string{
	"consensus/reseal.go", "pkg/manager/history/events.go", "pkg/docker/volumes_adopt.go",
	"pkg/docker/images/copied_tags.go", "pkg/docker/images/export.go", "pkg/docker/images/import.go", "pkg/docker/internal/logfiles/logfiles.go",
	"pkg/storage/mirrors/plain.go", "pkg/storage/mirrors/blockdev/image.go", "pkg/storage/mirrors/blockdev/previous.go",
}

// The product has one way to wait, and one way to replace a file.
func TestNoCopies(t *testing.T) {
	exempt := regexp.MustCompile(`^(pkg/base/wait|pkg/base/atomicfile|tests|examples)(/|$)`)
	for _, p := range packages(t) {
		if exempt.MatchString(p.name()) {
			continue
		}
		for _, name := range p.GoFiles {
			for _, found := range copiesIn(t, filepath.Join(p.Dir, name), nil) {
				if path := p.name() + "/" + name; !strings.HasSuffix(found, useAtomic) || !slices.Contains(movers, path) {
					t.Errorf("%s:%s", path, found)
				}
			}
		}
	}
}

// doubling matches the usual ways to compute a growing pause.
var doubling = regexp.MustCompile(`^min\((\w+ << min\(|2 \* (pause|delay|wait),|(pause|delay|wait) \* 2,)`)

// copiesIn returns "LINE: advice" for each copy in a file. source is as for parser.ParseFile.
func copiesIn(t *testing.T, name string, source any) (found []string) {
	t.Helper()
	files := token.NewFileSet()
	file, err := parser.ParseFile(files, name, source, parser.SkipObjectResolution)
	if err != nil {
		t.Fatal(err)
	}
	ast.Inspect(file, func(node ast.Node) bool {
		advice := ""
		switch node := node.(type) {
		case *ast.SelectStmt:
			if strings.HasPrefix(besideDone(node), "time.After(") {
				advice = useSleep
			}
		case *ast.ForStmt:
			if awaitsChange(node.Body.List) {
				advice = useUntil
			}
		case *ast.CallExpr:
			if text := types.ExprString(node); strings.HasPrefix(text, "os.Rename(") {
				advice = useAtomic
			} else if doubling.MatchString(text) {
				advice = useBackoff
			}
		}
		if advice != "" {
			found = append(found, fmt.Sprintf("%d: %s", files.Position(node.Pos()).Line, advice))
		}
		return true
	})
	return found
}

// besideDone returns the other channel of a select that receives from a context and from one more, or "".
func besideDone(s *ast.SelectStmt) string {
	var others []string
	for _, clause := range s.Body.List {
		receive, ok := clause.(*ast.CommClause).Comm.(*ast.ExprStmt)
		if !ok {
			return ""
		}
		if channel := strings.TrimPrefix(types.ExprString(receive.X), "<-"); !strings.HasSuffix(channel, ".Done()") {
			others = append(others, channel)
		}
	}
	if len(s.Body.List) != 2 || len(others) != 1 {
		return ""
	}
	return others[0]
}

// awaitsChange reports whether the body of a loop gets a channel from Changed, and then waits for that channel alone.
func awaitsChange(body []ast.Stmt) bool {
	var channels []string
	for _, statement := range body {
		switch s := statement.(type) {
		case *ast.AssignStmt:
			for i, value := range s.Rhs {
				if strings.HasSuffix(types.ExprString(value), ".Changed()") {
					channels = append(channels, types.ExprString(s.Lhs[i]))
				}
			}
		case *ast.SelectStmt:
			if slices.Contains(channels, besideDone(s)) {
				return true
			}
		}
	}
	return false
}

// The check itself, on one copy of each kind, and on waits that are none.
func TestCopiesAreFound(t *testing.T) {
	const source = `package p
func f() {
	select { case <-ctx.Done(): return; case <-time.After(d): }
	for { changed, snap := r.Changed(), r.Snapshot(); select { case <-changed: case <-ctx.Done(): } }
	pause = min(first<<min(failures, 10), last)
	pause = min(2*pause, last)
	os.Rename(name+".new", name)
	select { case <-ctx.Done(): case <-news: case <-time.After(d): }
	select { case <-ended: case <-time.After(d): }
	for { changed := r.Changed(); select { case <-changed: case <-news: case <-ctx.Done(): } }
}`
	want := []string{"3: " + useSleep, "4: " + useUntil, "5: " + useBackoff, "6: " + useBackoff, "7: " + useAtomic}
	if diff := cmp.Diff(want, copiesIn(t, "p.go", source)); diff != "" {
		t.Error(diff)
	}
}
