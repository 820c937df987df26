package released

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"path/filepath"
	"reflect"
	"regexp"
	"strconv"
	"strings"
	"testing"
)

// These tests read the source, because most of what they hold is not exported.

const recordsFile = "testdata/records.txt"

// inspect visits the syntax of the program below dir, without tests. Pkg is the name of the node's package.
func inspect(t *testing.T, dir string, visit func(pkg string, n ast.Node)) {
	t.Helper()
	files := 0
	err := filepath.WalkDir(filepath.Join(root, dir), func(path string, _ fs.DirEntry, err error) error {
		forTests := strings.HasSuffix(path, "_test.go") || strings.Contains(path, "clitest") || strings.Contains(path, "cmdtest")
		if err != nil || !strings.HasSuffix(path, ".go") || forTests {
			return err
		}
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		files++
		for n := range ast.Preorder(file) {
			visit(file.Name.Name, n)
		}
		return nil
	})
	if err != nil || files == 0 {
		t.Fatalf("%d files below %s: %v", files, dir, err)
	}
}

// literal returns the value of a string literal, or "".
func literal(n ast.Node) string {
	if l, is := n.(*ast.BasicLit); is && l.Kind == token.STRING {
		value, _ := strconv.Unquote(l.Value) // the parser has checked it
		return value
	}
	return ""
}

// field returns a field of a struct literal, or nil.
func field(e ast.Expr, name string) ast.Expr {
	if l, is := e.(*ast.CompositeLit); is {
		for _, element := range l.Elts {
			if pair, is := element.(*ast.KeyValueExpr); is && types.ExprString(pair.Key) == name {
				return pair.Value
			}
		}
	}
	return nil
}

// Each procedure keeps its path, its kind, its messages and its callers.
func TestProceduresStay(t *testing.T) {
	var facts []string
	inspect(t, "pkg/api", func(_ string, n ast.Node) {
		if row, is := n.(*ast.CallExpr); is && len(row.Args) > 1 && strings.HasPrefix(literal(row.Args[0]), "/orch.") {
			facts = append(facts, literal(row.Args[0])+" "+types.ExprString(row.Fun)+" "+types.ExprString(row.Args[1]))
		}
	})
	Hold(t, "testdata/procedures.txt", facts)
}

// The names for --format stay: columns, Docker's names, and the JSON of types outside pkg/api. So does the JSON of
// webhooks and of Prometheus' targets. TestNamesStay has the JSON of pkg/api.
func TestOutputFieldsStay(t *testing.T) {
	var facts []string
	for _, dir := range []string{"cmd/orch", "pkg/plan/doctor", "pkg/plan/overview", "pkg/plan/news", "pkg/operate/notify/send", "pkg/operate/metrics"} {
		inspect(t, dir, func(pkg string, n ast.Node) {
			switch n := n.(type) {
			case *ast.TypeSpec:
				facts = append(facts, jsonNames(pkg+"."+n.Name.Name, n)...)
			case *ast.ValueSpec:
				facts = append(facts, templateNames(pkg+"."+n.Names[0].Name, n)...)
			case *ast.FuncDecl:
				facts = append(facts, templateNames(pkg+"."+n.Name.Name, n)...)
				facts = append(facts, jsonNames(pkg+"."+n.Name.Name, n)...)
			}
		})
	}
	Hold(t, "testdata/output.txt", facts)
}

func jsonNames(owner string, declared ast.Node) (facts []string) {
	for n := range ast.Preorder(declared) {
		if f, is := n.(*ast.Field); is && f.Tag != nil {
			if key, _, _ := strings.Cut(reflect.StructTag(literal(f.Tag)).Get("json"), ","); key != "" && key != "-" {
				facts = append(facts, owner+" json "+key)
			}
		}
	}
	return facts
}

// templateNames returns the headings and Docker's names in a declaration's literals of table.Column and templates.Named.
func templateNames(owner string, declared ast.Node) (facts []string) {
	for n := range ast.Preorder(declared) {
		list, is := n.(*ast.CompositeLit)
		if !is {
			continue
		}
		for _, element := range list.Elts {
			name := literal(field(element, "Field"))
			if list.Type != nil && types.ExprString(list.Type) == "[]templates.Named" {
				name = literal(field(element, "Name"))
			}
			if name != "" {
				facts = append(facts, owner+" field "+name)
			}
			if heading := literal(field(element, "Heading")); heading != "" {
				facts = append(facts, owner+" column "+heading)
			}
		}
	}
	return facts
}

var metricRow = regexp.MustCompile("(?m)^\\| `orch_(\\w+)` \\|([^|]*)\\|")

// Each metric keeps its name and its labels. Tests beside the collectors compare their labels with the page.
func TestMetricsStay(t *testing.T) {
	inSource := map[string]bool{}
	for _, dir := range []string{"pkg/operate", "pkg/frontdoor", "pkg/net", "pkg/stacks", "pkg/storage", "pkg/manager/feature"} {
		inspect(t, dir, func(_ string, n ast.Node) { inSource[strings.TrimPrefix(literal(n), "orch_")] = true })
	}
	var facts []string
	for _, row := range metricRow.FindAllStringSubmatch(string(read(t, root+"/docs/metrics.md")), -1) {
		if inSource[row[1]] {
			facts = append(facts, "orch_"+row[1])
			for _, label := range strings.Fields(strings.ReplaceAll(row[2], ",", " ")) {
				facts = append(facts, "orch_"+row[1]+" label "+label)
			}
		}
	}
	Hold(t, "testdata/metrics.txt", facts)
}

// Each kind of record keeps its name.
func TestRecordKindsStay(t *testing.T) {
	constants := map[string]string{}
	var names []ast.Expr
	inspect(t, "pkg", func(pkg string, n ast.Node) {
		switch n := n.(type) {
		case *ast.ValueSpec:
			if len(n.Values) == 1 {
				constants[pkg+"."+n.Names[0].Name] = literal(n.Values[0])
			}
		case *ast.CompositeLit:
			if generic, is := n.Type.(*ast.IndexExpr); is && strings.HasSuffix(types.ExprString(generic.X), "RecordKind") {
				names = append(names, field(n, "Name"))
			}
		}
	})
	var kinds []string
	for _, name := range names {
		kind := literal(name) + constants[types.ExprString(name)]
		if kind == "" {
			t.Errorf("the name %s of a kind of record is neither a literal nor a constant of another package", types.ExprString(name))
		}
		kinds = append(kinds, kind)
	}
	Hold(t, recordsFile, kinds)
}
