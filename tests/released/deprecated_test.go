package released

import (
	"cmp"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// mark is a paragraph of a comment that editors and linters show to the users of a name.
var mark = regexp.MustCompile(`(?:^|\n\n)Deprecated: Use \[([\w.]+)\]`)

func TestDeprecatedNamesHaveReplacements(t *testing.T) {
	for _, path := range public {
		comments := commentsOfNames(t, path)
		for name, comment := range comments {
			if !strings.Contains(comment, "Deprecated") {
				continue
			}
			match := mark.FindStringSubmatch(comment)
			if match == nil {
				t.Errorf("%s.%s: begin a paragraph with `Deprecated: Use [NAME]`", path, name)
				continue
			}
			replacement := match[1]
			itsComment, exists := comments[replacement]
			if !exists {
				t.Errorf("%s.%s: the package does not export the replacement %s", path, name, replacement)
			}
			if mark.MatchString(itsComment) {
				t.Errorf("%s.%s: the replacement %s is deprecated too", path, name, replacement)
			}
		}
	}
}

// The linter forbids these names inside orch. Other programs learn of that only from the marks.
func TestCallsByPathAreDeprecated(t *testing.T) {
	for path, byPath := range map[string]*regexp.Regexp{
		"pkg/api": regexp.MustCompile(`^Proc[A-Z]\w*$`),
		"pkg/rpc": regexp.MustCompile(`^(Call|Stream|Content|Upload|OpenDuplex|Handle\w*)$`),
	} {
		found := 0
		for name, comment := range commentsOfNames(t, path) {
			if !byPath.MatchString(name) {
				continue
			}
			found++
			if !mark.MatchString(comment) {
				t.Errorf("%s.%s is not marked as deprecated", path, name)
			}
		}
		if found == 0 {
			t.Errorf("%s has no name like %s", path, byPath)
		}
	}
}

// commentsOfNames returns the comment of each exported name of a package. Methods and fields are named TYPE.NAME.
func commentsOfNames(t *testing.T, path string) map[string]string {
	t.Helper()
	sources, err := filepath.Glob(filepath.Join(root, path, "*.go"))
	if err != nil {
		t.Fatal(err)
	}
	comments := make(map[string]string)
	add := func(prefix string, doc *ast.CommentGroup, names ...*ast.Ident) {
		for _, name := range names {
			if name.IsExported() {
				comments[prefix+name.Name] += doc.Text()
			}
		}
	}
	for _, source := range sources {
		if strings.HasSuffix(source, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(token.NewFileSet(), source, nil, parser.ParseComments|parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		var group *ast.CommentGroup // of the declaration around a type or a value
		var owner string            // the type around a field
		ast.Inspect(file, func(node ast.Node) bool {
			switch node := node.(type) {
			case *ast.FuncDecl:
				add(receiverOf(node), node.Doc, node.Name)
				return false
			case *ast.GenDecl:
				group = node.Doc
			case *ast.ValueSpec:
				add("", cmp.Or(node.Doc, group), node.Names...)
				return false
			case *ast.TypeSpec:
				add("", cmp.Or(node.Doc, group), node.Name)
				owner = node.Name.Name + "."
			case *ast.Field:
				add(owner, node.Doc, node.Names...)
			}
			return true
		})
	}
	return comments
}

// receiverOf returns "TYPE." for a method, and "" for a function.
func receiverOf(function *ast.FuncDecl) string {
	if function.Recv == nil {
		return ""
	}
	receiver := types.ExprString(function.Recv.List[0].Type)
	name, _, _ := strings.Cut(strings.TrimPrefix(receiver, "*"), "[")
	return name + "."
}
