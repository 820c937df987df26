package deps

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// homonyms has, by file, the strings that equal the name of a map or a program, but mean something else.
var homonyms = map[string][]string{
	"pkg/net/dataplane/attach.go":        {`"uplink_xdp"`, `"uplink_tc"`},              // purposes of attachments
	"pkg/net/dataplane/fill.go":          {`"endpoints"`, `"frontends"`, `"backends"`}, // labels of a metric
	"pkg/net/dataplane/inspect_drops.go": {`"blocked"`},                                // a verdict
	"pkg/net/dataplane/inspect_trace.go": {`"waiting"`},                                // a verdict
}

// The product names eBPF maps, programs and variables by the constants of package bpf. So the compiler finds each
// use of a name that the C code has lost.
func TestNamesOfMapsAreConstants(t *testing.T) {
	generated := generatedNames(t)
	for _, p := range packages(t) {
		usesMaps := slices.Contains(p.Imports, module+"bpf")
		if !usesMaps || strings.HasPrefix(p.name(), "tests/") {
			continue
		}
		for _, name := range p.GoFiles {
			path := p.name() + "/" + name
			known := slices.DeleteFunc(slices.Clone(generated), func(name string) bool { return slices.Contains(homonyms[path], name) })
			for _, found := range literalNamesIn(t, filepath.Join(p.Dir, name), nil, known) {
				t.Errorf("%s:%s: use a constant such as bpf.OrchMapRules, or list the string in homonyms if it means something else", path, found)
			}
		}
	}
}

// generatedNames returns the values of package bpf's constants for names, with their quotes.
func generatedNames(t *testing.T) (names []string) {
	t.Helper()
	source, err := os.ReadFile("../../bpf/orch_bpfel.go")
	if err != nil {
		t.Fatal(err)
	}
	constant := regexp.MustCompile(`Orch(?:Map|Prog|Var)\w+ += ("\w+")`)
	for _, match := range constant.FindAllStringSubmatch(string(source), -1) {
		names = append(names, match[1])
	}
	if len(names) == 0 {
		t.Fatal("package bpf has no constants for names")
	}
	return names
}

// literalLookup matches a lookup by a name that is, or is put together from, a literal.
var literalLookup = regexp.MustCompile(`(^|\.)(maps|Maps|Programs|Variables)\[[^\]]*"[^\]]*\]$`)

// literalNamesIn returns "LINE: expression" for each lookup by a literal, and for each other literal that is among
// the names. source is as for parser.ParseFile.
func literalNamesIn(t *testing.T, name string, source any, names []string) (found []string) {
	t.Helper()
	files := token.NewFileSet()
	file, err := parser.ParseFile(files, name, source, parser.SkipObjectResolution)
	if err != nil {
		t.Fatal(err)
	}
	ast.Inspect(file, func(node ast.Node) bool {
		isName := false
		switch node := node.(type) {
		case *ast.IndexExpr:
			isName = literalLookup.MatchString(types.ExprString(node))
		case *ast.BasicLit:
			isName = slices.Contains(names, node.Value)
		}
		if isName {
			found = append(found, fmt.Sprintf("%d: %s", files.Position(node.Pos()).Line, types.ExprString(node.(ast.Expr))))
		}
		return !isName
	})
	return found
}

// The check itself, on one literal of each kind, and on lines that have none.
func TestLiteralNamesAreFound(t *testing.T) {
	const source = `package p
func f() {
	d.maps["rules"].Close()
	_ = maps["udp_"+kind]
	_ = spec.Programs["misspelled"]
	sumStats(d.maps, "backend_stats", id)
	d.maps[bpf.OrchMapRules].Close()
	_ = labels["other"]
}`
	want := []string{`3: d.maps["rules"]`, `4: maps["udp_" + kind]`, `5: spec.Programs["misspelled"]`, `6: "backend_stats"`}
	if diff := cmp.Diff(want, literalNamesIn(t, "p.go", source, generatedNames(t))); diff != "" {
		t.Error(diff)
	}
}
