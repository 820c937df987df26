package released

import (
	"fmt"
	"go/ast"
	"go/importer"
	"go/token"
	"go/types"
	"io"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
)

const (
	module = "github.com/orch-dev/orch/"
	root   = "../.."
)

// public are the packages with promised names.
var public = []string{"loadbalancer", "pkg/api", "pkg/compose", "pkg/pki", "pkg/rpc"}

// showcases are the page for Go users and its examples. Each name in them is promised.
var showcases = []string{"docs/reference/go.md", "pkg/rpc/example_test.go", "pkg/rpc/stand_in_test.go", "loadbalancer/example_test.go"}

// shownName matches PACKAGE.NAME and PACKAGE.TYPE.METHOD.
var shownName = regexp.MustCompile(`\b(?:loadbalancer|api|compose|pki|rpc)(?:\.[A-Z]\w*){1,2}`)

// Go programs keep the shown names, the procedures for users, and the types that these need.
func TestNamesStay(t *testing.T) {
	names := userProcedures(t)
	for _, file := range showcases {
		names = append(names, shownName.FindAllString(string(read(t, filepath.Join(root, file))), -1)...)
	}
	p := &promise{t: t, packages: importPublic(t), facts: map[string]bool{}, added: map[types.Object]bool{}}
	for _, name := range names {
		p.addName(name)
	}
	Hold(t, "testdata/names.txt", slices.Collect(maps.Keys(p.facts)))
}

// userProcedures returns the names of the rows that users may call, on a node's socket or with a certificate.
func userProcedures(t *testing.T) (names []string) {
	t.Helper()
	forUsers := []string{"AccessViewer", "AccessAdmin", "AccessKnown", "AccessLocal"}
	inspect(t, "pkg/api", func(_ string, n ast.Node) {
		spec, is := n.(*ast.ValueSpec)
		if !is || len(spec.Values) != 1 {
			return
		}
		if row, is := spec.Values[0].(*ast.CallExpr); is && len(row.Args) > 1 && slices.Contains(forUsers, types.ExprString(row.Args[1])) {
			names = append(names, "api."+spec.Names[0].Name)
		}
	})
	return names
}

// importPublic returns the public packages by name.
func importPublic(t *testing.T) map[string]*types.Package {
	t.Helper()
	args := []string{"-export", "-f", "{{.ImportPath}}={{.Export}}"}
	for _, path := range public {
		args = append(args, module+path)
	}
	compiled := map[string]string{}
	for _, listed := range goList(t, args...) {
		path, file, _ := strings.Cut(listed, "=")
		compiled[path] = file
	}
	source := importer.ForCompiler(token.NewFileSet(), "gc", func(path string) (io.ReadCloser, error) { return os.Open(compiled[path]) })
	packages := map[string]*types.Package{}
	for path := range compiled {
		pkg, err := source.Import(path)
		if err != nil {
			t.Fatal(err)
		}
		packages[pkg.Name()] = pkg
	}
	return packages
}

func goList(t *testing.T, args ...string) []string {
	t.Helper()
	var problems strings.Builder
	cmd := exec.CommandContext(t.Context(), "go", append([]string{"list"}, args...)...)
	cmd.Dir, cmd.Stderr = root, &problems
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("go list: %v\n%s", err, &problems)
	}
	return strings.FieldsFunc(string(out), func(r rune) bool { return r == '\n' })
}

// promise collects the facts that programs may rely on. Each fact starts with a name.
type promise struct {
	t        *testing.T
	packages map[string]*types.Package
	facts    map[string]bool
	added    map[types.Object]bool
}

func (p *promise) addFact(format string, args ...any) {
	p.facts[strings.TrimSpace(fmt.Sprintf(format, args...))] = true
}

// addName adds a match of shownName.
func (p *promise) addName(name string) {
	parts := strings.Split(name, ".")
	object := p.packages[parts[0]].Scope().Lookup(parts[1])
	if object == nil {
		p.t.Errorf("%s is promised, but does not exist", name)
		return
	}
	p.addObject(object)
	if len(parts) == 2 {
		return
	}
	typ := object.Type()
	member, _, _ := types.LookupFieldOrMethod(typ, true, nil, parts[2])
	switch member.(type) {
	case nil:
		p.t.Errorf("%s is promised, but does not exist", name)
	case *types.Func: // a field comes with its type
		p.addFact("%s method %s", name, text(member.Type()))
		if types.NewMethodSet(typ).Lookup(nil, parts[2]) != nil {
			p.addFact("%s needs no pointer", name)
		}
		p.addTypesIn(member.Type())
	}
}

// addObject adds a package's exported name, and the types that it needs. It skips the names of other modules.
func (p *promise) addObject(object types.Object) {
	pkg := object.Pkg()
	if pkg == nil || !strings.HasPrefix(pkg.Path(), module) || p.added[object] {
		return
	}
	p.added[object] = true
	name := pkg.Name() + "." + object.Name()
	if p.packages[pkg.Name()] != pkg || !object.Exported() {
		p.t.Errorf("a promised name needs %s, which is no exported name of a public package", name)
		return
	}
	switch o := object.(type) {
	case *types.Const:
		p.addFact("%s const %s = %s", name, text(o.Type()), o.Val().ExactString())
	case *types.Var:
		p.addFact("%s var %s", name, text(o.Type()))
	case *types.Func:
		p.addFact("%s %s", name, text(o.Type()))
	case *types.TypeName:
		p.describeType(name, o.Type())
		p.addTypesIn(o.Type().Underlying())
		p.addConstantsOf(o)
	}
	p.addTypesIn(object.Type())
}

// describeType allows new fields. An interface stays as it is, because programs may implement it.
func (p *promise) describeType(name string, typ types.Type) {
	kind := text(typ.Underlying())
	if s, is := typ.Underlying().(*types.Struct); is {
		kind = "struct"
		for i := range s.NumFields() {
			if f := s.Field(i); f.Exported() {
				key, _, _ := strings.Cut(reflect.StructTag(s.Tag(i)).Get("json"), ",")
				p.addFact("%s.%s field %s %s", name, f.Name(), text(f.Type()), key)
			}
		}
	}
	p.addFact("%s type %s", name, kind)
	if types.Comparable(typ) {
		p.addFact("%s comparable", name)
	}
}

func (p *promise) addConstantsOf(typ *types.TypeName) {
	scope := typ.Pkg().Scope()
	for _, name := range scope.Names() {
		if c, is := scope.Lookup(name).(*types.Const); is && c.Exported() && c.Type() == typ.Type() {
			p.addObject(c)
		}
	}
}

// addTypesIn adds the named types that a program meets in a type.
func (p *promise) addTypesIn(typ types.Type) {
	switch typ := typ.(type) {
	case *types.Named:
		p.addObject(typ.Obj())
		for argument := range typ.TypeArgs().Types() {
			p.addTypesIn(argument)
		}
	case *types.Alias:
		p.addObject(typ.Obj())
		p.addTypesIn(typ.Rhs())
	case *types.Map:
		p.addTypesIn(typ.Key())
		p.addTypesIn(typ.Elem())
	case interface{ Elem() types.Type }: // a pointer, slice, array or channel
		p.addTypesIn(typ.Elem())
	case *types.Struct:
		for f := range typ.Fields() {
			if f.Exported() {
				p.addTypesIn(f.Type())
			}
		}
	case *types.Interface:
		for method := range typ.Methods() {
			p.addTypesIn(method.Type())
		}
	case *types.Signature:
		p.addTypesIn(typ.Params())
		p.addTypesIn(typ.Results())
	case *types.Tuple:
		for v := range typ.Variables() {
			p.addTypesIn(v.Type())
		}
	}
}

// text writes a type. It omits the names of a function's parameters, which may change.
func text(typ types.Type) string {
	signature, is := typ.(*types.Signature)
	if !is {
		return types.TypeString(typ, (*types.Package).Name)
	}
	list := func(tuple *types.Tuple) (all []string) {
		for v := range tuple.Variables() {
			all = append(all, text(v.Type()))
		}
		return all
	}
	var generic []string
	for p := range signature.TypeParams().TypeParams() {
		generic = append(generic, text(p)+" "+text(p.Constraint()))
	}
	params := list(signature.Params())
	if last := len(params) - 1; signature.Variadic() {
		params[last] = "..." + strings.TrimPrefix(params[last], "[]")
	}
	written := fmt.Sprintf("func[%s](%s) (%s)", strings.Join(generic, ", "), strings.Join(params, ", "), strings.Join(list(signature.Results()), ", "))
	return strings.TrimSuffix(strings.Replace(written, "func[]", "func", 1), " ()")
}
