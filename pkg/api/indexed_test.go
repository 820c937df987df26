package api

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// Without SetIndex, a response has the index 0. A wait for the nodes to apply that index then ends at once.
func TestResponsesWithAnIndexAreIndexed(t *testing.T) {
	paths, err := filepath.Glob("*.go")
	if err != nil {
		t.Fatal(err)
	}
	hasField, hasMethod := make(map[string]bool), make(map[string]bool)
	for _, path := range paths {
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		for node := range ast.Preorder(file) {
			switch n := node.(type) {
			case *ast.TypeSpec:
				if s, is := n.Type.(*ast.StructType); is && slices.ContainsFunc(s.Fields.List, isIndexField) {
					hasField[n.Name.Name] = true
				}
			case *ast.FuncDecl:
				if n.Name.Name == "SetIndex" {
					hasMethod[strings.TrimPrefix(types.ExprString(n.Recv.List[0].Type), "*")] = true
				}
			}
		}
	}
	unindexed := slices.DeleteFunc(SortedKeys(hasField), func(name string) bool { return hasMethod[name] })
	ofAState := []string{"Events", "Goal", "Snapshot", "StackStatus", "StateUpdate", "Version"} // none answers a write
	if diff := cmp.Diff(ofAState, unindexed); diff != "" {
		t.Errorf("types with an Index, but without SetIndex (-want +got):\n%s", diff)
	}
}

func isIndexField(f *ast.Field) bool { return len(f.Names) == 1 && f.Names[0].Name == "Index" }
