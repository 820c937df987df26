package deps

import (
	"fmt"
	"go/ast"
	"go/constant"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// confined lists the types and fields whose values need no quotes. TestValidNamesNeedNoQuotes in pkg/base/shell shows that for
// the names. IDs are made by orch, or pass api.IsID.
var confined = []string{
	"api.Node.Hostname", "api.ServiceSpec.Name", "api.Service.Stack", "api.Task.ServiceName", "api.User.Name", "api.VolumeImport.Stack",
	"api.NodeID", "api.TaskID", "api.FileClass",
	"time.Duration",
}

// parts lists, by file, the values that are made of numbers, or of words that have their quotes already.
var parts = map[string][]string{
	"cmd/orch/internal/setup/firewall.go":      {"peer", "ports", "p.protocol", "rule", `strings.Join(rich, " \\\n")`},
	"pkg/plan/doctor/firewall.go":              {`strings.Join(list, ", ")`},
	"pkg/storage/backups/advice.go":            {"c.fromFlag(one)", "command", "restore"},
	"pkg/storage/backups/advice_lost.go":       {"w.command", "flags"},
	"pkg/storage/backups/no_files_refusals.go": {"c.fromFlag(one)"},
}

// A value in a printed command passes package shell, unless it is a number or confined. The check reads formats and sums
// of strings, so it misses a command whose first words and values meet only in a variable.
func TestPrintedCommandsAreQuoted(t *testing.T) {
	files := token.NewFileSet()
	imports := compiledPackages(t, files)
	commands := commandPattern(t)
	for _, p := range packages(t) {
		if regexp.MustCompile(`^(tests|examples|bpf)(/|$)`).MatchString(p.name()) {
			continue
		}
		var sources []*ast.File
		for _, name := range p.GoFiles {
			sources = append(sources, parse(t, files, filepath.Join(p.Dir, name), nil))
		}
		for _, value := range unquoted(t, files, imports, commands, sources) {
			at := files.Position(value.Pos())
			file, text := p.name()+"/"+filepath.Base(at.Filename), types.ExprString(value)
			if !slices.Contains(parts[file], text) {
				t.Errorf("%s:%d: %s is in a command: use shell.Word", file, at.Line, text)
			}
		}
	}
}

// The check itself, on each way to make a command, and on texts that are none.
func TestUnquotedValuesAreFound(t *testing.T) {
	const source = "package p\n" + `import ("fmt"; "github.com/orch-dev/orch/pkg/base/shell"; "github.com/orch-dev/orch/pkg/api")
func f(a, b, c, d, e, prose string, n *api.Node, net api.NetworkSpec) {
	_ = "see ~orch why " + a + "~ about " + prose
	_ = fmt.Errorf("%s: run ~docker stop %[3]q~, %[2]s", prose, prose, b)
	_ = fmt.Sprintf("To undo it: orch volume rm %s --node %s; %s", c, n.Hostname, prose)
	_ = " --from " + d
	_ = "~orch network rm " + net.Name + "~"
	_ = fmt.Sprintf("~orch service scale %s=%d~", shell.Word(e), 1)
	_ = "orch cannot know " + prose
}`
	files := token.NewFileSet()
	file := parse(t, files, "p.go", strings.ReplaceAll(source, "~", "`"))
	var found []string
	for _, value := range unquoted(t, files, compiledPackages(t, files), commandPattern(t), []*ast.File{file}) {
		found = append(found, types.ExprString(value))
	}
	if diff := cmp.Diff([]string{"a", "b", "c", "d", "net.Name"}, found); diff != "" {
		t.Error(diff)
	}
}

func parse(t *testing.T, files *token.FileSet, name string, source any) *ast.File {
	t.Helper()
	file, err := parser.ParseFile(files, name, source, parser.SkipObjectResolution)
	if err != nil {
		t.Fatal(err)
	}
	return file
}

// compiledPackages imports the program's packages from the build cache.
func compiledPackages(t *testing.T, files *token.FileSet) types.Importer {
	t.Helper()
	list := exec.CommandContext(t.Context(), "go", "list", "-deps", "-export", "-f", "{{.ImportPath}} {{.Export}}", "./cmd/...", "./pkg/...", "./consensus/...")
	list.Dir = filepath.Join("..", "..")
	out, err := list.Output()
	if err != nil {
		t.Fatalf("go list: %v", err)
	}
	compiled := map[string]string{}
	for line := range strings.Lines(string(out)) {
		path, file, _ := strings.Cut(strings.TrimSpace(line), " ")
		compiled[path] = file
	}
	return importer.ForCompiler(files, "gc", func(path string) (io.ReadCloser, error) { return os.Open(compiled[path]) })
}

// commandPattern matches the commands in a text whose values are holes.
func commandPattern(t *testing.T) *regexp.Regexp {
	t.Helper()
	manual, err := os.ReadFile("../../docs/commands.md")
	if err != nil {
		t.Fatal(err)
	}
	own := []string{"--context"}
	for _, heading := range regexp.MustCompile(`(?m)^## orch (\S+)$`).FindAllSubmatch(manual, -1) {
		own = append(own, string(heading[1]))
	}
	const (
		others = `docker (?:context|volume|service|node|stack|run|rm|stop)|ssh -\w|sudo|systemctl|journalctl|sysctl|ethtool|chown|chmod|chcon|semanage|` +
			`iptables|ufw|firewall-cmd|nft insert|ip link`
		untilProse = `(?:[^\n:;,.]|[:;,.]\S)*`
	)
	return regexp.MustCompile("`[a-z][\\w-]* [^`]*`?" + // in backquotes
		`|(?:^|[:(] *|  |\n|\t|&& )(?:orch (?:` + strings.Join(own, "|") + `)|` + others + `) ` + untilProse + // on its own
		`|(?:^|\b(?:give|add) )--[a-z-]+ \S+$|^ --[a-z-]+[ =]\S+$`) // flags, to be added to a command
}

// hole matches the stand-in for a value in a text, with the value's index.
var hole = regexp.MustCompile(`⟨(\d+)⟩`)

// text is a string with holes for the values that are known only when the program runs.
type text struct {
	info   *types.Info
	values []ast.Expr
}

// of returns the string that an expression makes.
func (x *text) of(e ast.Expr) string {
	if value := x.info.Types[e].Value; value != nil && value.Kind() == constant.String {
		return constant.StringVal(value)
	}
	if sum, is := e.(*ast.BinaryExpr); is && sum.Op == token.ADD {
		return x.of(sum.X) + x.of(sum.Y)
	}
	x.values = append(x.values, e)
	return fmt.Sprintf("⟨%d⟩", len(x.values)-1)
}

var verb = regexp.MustCompile(`%[-+# \d.]*(?:\[(\d+)\])?[a-zA-Z%]`)

// formatted returns the string that a format and its arguments make.
func (x *text) formatted(args []ast.Expr) string {
	next := 1
	return verb.ReplaceAllStringFunc(x.of(args[0]), func(v string) string {
		if index := verb.FindStringSubmatch(v)[1]; index != "" {
			next, _ = strconv.Atoi(index)
		}
		if v == "%%" || next >= len(args) {
			return v
		}
		next++
		return x.of(args[next-1])
	})
}

// unquoted returns the values in a package's commands that could need quotes.
func unquoted(t *testing.T, files *token.FileSet, imports types.Importer, commands *regexp.Regexp, sources []*ast.File) (found []ast.Expr) {
	t.Helper()
	info := &types.Info{Types: map[ast.Expr]types.TypeAndValue{}, Selections: map[*ast.SelectorExpr]*types.Selection{}}
	if _, err := (&types.Config{Importer: imports}).Check("", files, sources, info); err != nil {
		t.Fatal(err)
	}
	for _, file := range sources {
		for node := range ast.Preorder(file) {
			x := &text{info: info}
			for _, command := range commands.FindAllString(x.made(node), -1) {
				for _, match := range hole.FindAllStringSubmatch(command, -1) {
					index, _ := strconv.Atoi(match[1])
					if value := x.values[index]; !isSafe(info, value) && !slices.Contains(found, value) {
						found = append(found, value)
					}
				}
			}
		}
	}
	return found
}

// made returns the string that a sum or a call with a format makes, and "" for other nodes.
func (x *text) made(node ast.Node) string {
	switch node := node.(type) {
	case *ast.BinaryExpr:
		return x.of(node)
	case *ast.CallExpr:
		if function, is := x.info.TypeOf(node.Fun).(*types.Signature); is && function.Variadic() {
			if format := function.Params().Len() - 2; format >= 0 {
				return x.formatted(node.Args[format:])
			}
		}
	}
	return ""
}

// isSafe reports whether a value needs no quotes, or has them.
func isSafe(info *types.Info, value ast.Expr) bool {
	name := func(t types.Type) string {
		return strings.TrimPrefix(types.TypeString(t, (*types.Package).Name), "*")
	}
	if basic, is := info.TypeOf(value).(*types.Basic); is && basic.Info()&types.IsNumeric != 0 {
		return true
	}
	switch value := value.(type) {
	case *ast.CallExpr:
		if function := types.ExprString(value.Fun); strings.HasPrefix(function, "shell.") || function == "strconv.Itoa" {
			return true
		}
	case *ast.SelectorExpr:
		if field := info.Selections[value]; field != nil && slices.Contains(confined, name(field.Recv())+"."+value.Sel.Name) {
			return true
		}
	}
	return slices.Contains(confined, name(info.TypeOf(value)))
}
