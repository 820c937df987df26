package audit

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/orch-dev/orch/pkg/api"
)

// forUsers reports whether commands call a procedure.
func forUsers(p api.Procedure) bool {
	return p.Access != api.AccessManager && p.Access != api.AccessMember
}

// A new procedure is recorded in any case. It needs an entry all the same, so that its records name their objects, and
// a plain read is no noise.
func TestEveryProcedureHasASummary(t *testing.T) {
	for path, p := range api.Procedures {
		viewersRead := p.Access == api.AccessViewer && p.Effect == api.Reads
		if forUsers(p) && !viewersRead && summaries[path] == nil {
			t.Errorf("%s: say in procedures.go what its records have, or that it neither writes nor reveals a key", path)
		}
	}
	if got := summarize("/orch.cluster/New", &api.Empty{}); got.class != Changes {
		t.Errorf("an unknown procedure has the summary %+v", got)
	}
}

// apiSource has the declarations of pkg/api. Procedures do not carry their responses' types at run time.
type apiSource struct {
	types     map[string]ast.Expr
	responses map[string]ast.Expr // by path; nil for a download or a two-way stream, whose bytes may be anything
}

func readAPI(t *testing.T) *apiSource {
	t.Helper()
	names, err := filepath.Glob("../../api/*.go")
	if err != nil || len(names) == 0 {
		t.Fatalf("no source of pkg/api: %v", err)
	}
	source := &apiSource{types: make(map[string]ast.Expr), responses: make(map[string]ast.Expr)}
	for _, name := range names {
		file, err := parser.ParseFile(token.NewFileSet(), name, nil, 0)
		if err != nil {
			t.Fatal(err)
		}
		ast.Inspect(file, source.note)
	}
	return source
}

func (s *apiSource) note(node ast.Node) bool {
	if spec, is := node.(*ast.TypeSpec); is {
		s.types[spec.Name.Name] = spec.Type
	}
	call, is := node.(*ast.CallExpr)
	if !is || len(call.Args) != 4 {
		return true
	}
	if first, is := call.Args[0].(*ast.BasicLit); is && strings.HasPrefix(first.Value, `"/orch.`) {
		path, _ := strconv.Unquote(first.Value)
		switch row := call.Fun.(type) {
		case *ast.IndexListExpr:
			s.responses[path] = row.Indices[1]
		case *ast.IndexExpr:
			s.responses[path] = nil
		}
	}
	return true
}

// keyName matches the names of fields and types that may have a key.
var keyName = regexp.MustCompile(`(Key|Token|Secret|Password|Passphrase|Credential|Login|Auth)s?$`)

// keysIn returns the fields of a type, at any depth, whose names suggest a key.
func (s *apiSource) keysIn(owner string, expr ast.Expr, seen map[string]bool) (fields []string) {
	ast.Inspect(expr, func(node ast.Node) bool {
		switch node := node.(type) {
		case *ast.SelectorExpr: // a type of another package
			return false
		case *ast.Field:
			for _, name := range node.Names {
				if keyName.MatchString(name.Name) {
					fields = append(fields, owner+"."+name.Name)
				}
			}
			fields = append(fields, s.keysIn(owner, node.Type, seen)...)
			return false
		case *ast.Ident:
			if declared := s.types[node.Name]; declared != nil && !seen[node.Name] {
				seen[node.Name] = true
				if keyName.MatchString(node.Name) {
					fields = append(fields, node.Name)
				}
				fields = append(fields, s.keysIn(node.Name, declared, seen)...)
			}
		}
		return true
	})
	return fields
}

// noKeys has the fields and types that have no secret, although their names suggest one: public keys, the names of
// secrets, and keys of maps.
var noKeys = []string{
	"Encryption.Keys", "TunnelKey", "Node.Key", "HostNameFacts.Secret", "RouteCertificate.Secret", "DNSAccount.Secret", "ExternalAccount.Secret",
	"HTTPRoute.Auth", "HTTPRoute.ForwardAuth", "ForwardAuth", "RiskKey", "SlotKey", "Constraint.Key", "SuppliedCertificate.Secret",
}

// emptied has the procedures that empty the logins of registries in their responses. TestWhoSeesWhat in pkg/manager/control checks that.
var emptied = []string{api.CallServices.Path, api.CallTasks.Path}

// A read whose response may have a key is recorded.
func TestReadsOfKeysAreRecorded(t *testing.T) {
	source := readAPI(t)
	if keys := source.keysIn("", source.responses[api.CallStoreKey.Path], map[string]bool{}); !slices.Contains(keys, "StoreResponse.Key") {
		t.Fatalf("the test finds only the keys %q of a store", keys)
	}
	withRequest := map[string]any{
		api.CallStoreKey.Path: &api.StoreRequest{}, api.CallUnlockKey.Path: &api.UnlockKeyRequest{}, api.CallBackupKey.Path: &api.BackupKeyRequest{},
		api.CallCapture.Path: &api.CaptureRequest{}, api.CallRebalance.Path: &api.RebalanceRequest{Plan: true},
	}
	for path, response := range source.responses {
		if api.Procedures[path].Effect == api.Writes || summarize(path, withRequest[path]).class != unrecorded {
			continue
		}
		if response == nil {
			t.Errorf("%s responds with bytes: record it as a read of a key", path)
			continue
		}
		for _, field := range source.keysIn("", response, map[string]bool{}) {
			isEmptied := strings.Contains(field, "RegistryAuth") && slices.Contains(emptied, path)
			if !slices.Contains(noKeys, field) && !isEmptied {
				t.Errorf("%s responds with %s: record it as a read of a key, or add the field to noKeys", path, field)
			}
		}
	}
}
