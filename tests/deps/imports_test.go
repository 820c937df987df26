package deps

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// trees is a list of import paths. Each stands for itself and all below it.
type trees []string

func (list trees) has(path string) bool {
	return slices.ContainsFunc(list, func(tree string) bool { return path == tree || strings.HasPrefix(path, tree+"/") })
}

func (list trees) and(more ...string) trees { return slices.Concat(list, more) }

var (
	basics  = trees{"pkg/api", "pkg/base"}
	loop    = basics.and("pkg/plan", "pkg/pki", "pkg/rpc", "loadbalancer")
	subject = loop.and("pkg/manager/feature", "consensus/store")
)

// mayImport has what each top folder may import of this module, besides itself.
var mayImport = map[string]trees{
	"pkg/api":      {},
	"pkg/base":     {"pkg/api"},
	"pkg/pki":      basics,
	"pkg/rpc":      basics.and("pkg/pki"),
	"pkg/compose":  basics.and("pkg/plan"),
	"bpf":          {},
	"consensus":    basics,
	"loadbalancer": basics,

	"pkg/plan":    basics.and("loadbalancer", "consensus/store"),
	"pkg/manager": loop.and("consensus"),
	"pkg/agent":   loop,
	"pkg/docker":  basics.and("tests/need"), // for dockertest

	"pkg/net":       subject.and("bpf"),
	"pkg/frontdoor": subject,
	"pkg/storage":   subject.and("pkg/manager/statefile"),
	"pkg/stacks":    subject,
	"pkg/dockerapi": subject.and("pkg/compose"),
	"pkg/operate":   subject.and("consensus", "pkg/net/dataplane", "pkg/net/nameserver/dns"), // for their counters

	// The groups of commands talk to a daemon, and know nothing of what runs in one.
	"cmd/orch/internal": loop.and("pkg/compose", "pkg/docker/builds", "pkg/docker/images", "pkg/docker/localfiles", "pkg/dockerapi/dockerview",
		"pkg/lab", "pkg/manager/statefile", "pkg/operate/webui/webpages"),
}

// wires may import everything, and so may the package cmd/orch.
var wires = trees{"pkg/node", "pkg/lab", "examples", "tests"}

// owners has the folders that may import each outside library.
var owners = map[string]trees{
	"connectrpc.com/connect":            {"pkg/rpc"},
	"github.com/cilium/ebpf":            {"bpf", "pkg/net/dataplane", "pkg/net/firewall"},
	"github.com/compose-spec":           {"pkg/compose", "cmd/orch/internal/migrate", "cmd/orch/internal/stackfiles"},
	"github.com/containerd":             {"pkg/docker", "cmd/orch/internal/migrate"},
	"github.com/distribution/reference": {"pkg/compose", "pkg/docker", "pkg/dockerapi", "pkg/stacks"},
	"github.com/docker/cli":             {"pkg/docker/images"},
	"github.com/docker/go-units":        {"cmd", "pkg/base/tree", "pkg/frontdoor", "pkg/storage"},
	"github.com/emersion":               {"pkg/operate/notify/send"},
	"github.com/go-acme/lego":           {"pkg/frontdoor/acme"},
	"github.com/gofrs/flock":            {"cmd", "pkg/storage/backups/work"},
	"github.com/google/go-cmp":          {"cmd/orch/internal/cmdtest"},
	"github.com/google/nftables":        {"pkg/net/firewall", "pkg/net/netdev"},
	"github.com/hashicorp/cronexpr":     {"pkg/base/cron"},
	"github.com/hashicorp/go-hclog":     {"consensus"},
	"github.com/hashicorp/memberlist":   {"pkg/agent/membership"},
	"github.com/hashicorp/raft":         {"consensus"},
	"github.com/hashicorp/raft-wal":     {"consensus"},
	"github.com/klauspost/compress":     {"pkg/docker/images", "pkg/frontdoor/httpproxy"},
	"github.com/mdlayher":               {"pkg/net/addresses/floating", "pkg/net/netdev"},
	"github.com/mholt/acmez":            {"pkg/frontdoor/acme"},
	"github.com/miekg/dns":              {"pkg/frontdoor/acme", "pkg/net/nameserver/dns"},
	"github.com/moby":                   {"pkg/docker", "pkg/dockerapi", "cmd/orch/internal/migrate"},
	"github.com/opencontainers":         {"pkg/docker"},
	"github.com/pires/go-proxyproto":    {"pkg/frontdoor/httpproxy"},
	"github.com/prometheus":             {"pkg/agent/usage", "pkg/frontdoor/metrics", "pkg/operate/metrics", "pkg/storage/backups/restic"},
	"github.com/quic-go/quic-go":        {"pkg/frontdoor/httpproxy"},
	"github.com/safchain/ethtool":       {"pkg/net/dataplane", "pkg/net/netdev"},
	"github.com/sirupsen/logrus":        {"pkg/compose"}, // compose-go logs through it, which must be silenced
	"github.com/spf13":                  {"cmd"},
	"github.com/tg123/go-htpasswd":      {"pkg/frontdoor/httpproxy"},
	"github.com/tonistiigi/fsutil":      {"pkg/docker/builds"},
	"github.com/vishvananda":            {"pkg/net"},
	"go.etcd.io/bbolt":                  {"consensus"},
	"go.yaml.in/yaml":                   {"pkg/compose", "cmd/orch/internal/migrate"},
	"golang.org/x":                      {"cmd", "consensus", "pkg"},
	"golang.zx2c4.com/wireguard":        {"pkg/net/wireguard"},
	"google.golang.org":                 {"pkg/docker"},
}

// pure packages use no clock, no randomness, no network and no files. Only pkg/compose reads files.
var pure = trees{
	"pkg/api", "pkg/plan", "pkg/pki", "pkg/compose", "loadbalancer",
	"consensus/store", // every manager must compute the same result
	"pkg/base/addrset", "pkg/base/crash", "pkg/base/cron", "pkg/base/hostneeds", "pkg/base/label", "pkg/base/manual",
	"pkg/base/mounttable", "pkg/base/plain", "pkg/base/seal", "pkg/base/shell",
	// Formats and translations, which stand beside their adapters.
	"pkg/dockerapi/dockerspec", "pkg/dockerapi/dockerview", "pkg/frontdoor/wire", "pkg/manager/statefile", "cmd/orch/internal/migrate/planner",
}

// impure has the packages of other modules that pure packages must not import.
var impure = []string{
	"crypto/rand", "math/rand", "math/rand/v2", "net", "net/http", "os", "os/exec", "os/signal", "syscall", "log", "log/slog",
	"golang.org/x/sys/unix", "golang.org/x/sync/errgroup",
}

// importProblem says why a package must not import another; "" if it may.
func importProblem(name, path string) string {
	if wires.has(name) || name == "cmd/orch" {
		return ""
	}
	if pure.has(name) && !suitsPure(name, path) {
		return "a pure package has to be handed what it would get from there"
	}
	if other, isOurs := strings.CutPrefix(path, module); isOurs {
		return folderProblem(name, other)
	}
	if domain, _, _ := strings.Cut(path, "/"); !strings.Contains(domain, ".") { // the standard library
		return ""
	}
	for library, folders := range owners {
		if (trees{library}).has(path) && folders.has(name) && name != "pkg/api" {
			return ""
		}
	}
	return "it is no owner of that library"
}

func suitsPure(name, path string) bool {
	other, isOurs := strings.CutPrefix(path, module)
	switch {
	case name == "pkg/compose" && slices.Contains([]string{"os", "pkg/base/input"}, other):
		return true
	case isOurs:
		return pure.and("pkg/base/wait", "cmd/orch/internal/lists").has(other) // see TestPurePackagesAskNoClock
	}
	return !slices.Contains(impure, path)
}

func folderProblem(name, other string) string {
	for folder, allowed := range mayImport {
		if !(trees{folder}).has(name) {
			continue
		}
		if allowed.and(folder).has(other) {
			return ""
		}
		return folder + " may import only " + strings.Join(allowed.and(folder), ", ")
	}
	return "its top folder has no rule in tests/deps"
}

func TestImports(t *testing.T) {
	for _, p := range packages(t) {
		for _, path := range p.Imports {
			if problem := importProblem(p.name(), path); problem != "" {
				t.Errorf("%s imports %s: %s", p.name(), strings.TrimPrefix(path, module), problem)
			}
		}
	}
}

// A rule that names no package would hold nothing.
func TestRulesNamePackages(t *testing.T) {
	all := packages(t)
	named := slices.Concat(pure, wires)
	for folder, allowed := range mayImport {
		named = slices.Concat(named, allowed.and(folder))
	}
	for _, folders := range owners {
		named = slices.Concat(named, folders)
	}
	for _, tree := range named {
		if !slices.ContainsFunc(all, func(p goPackage) bool { return trees{tree}.has(p.name()) }) {
			t.Errorf("%s has no package", tree)
		}
	}
}

// The check itself.
func TestImportProblems(t *testing.T) {
	for _, c := range []struct{ name, path, want string }{
		{"pkg/api", "golang.org/x/text", "no owner"},
		{"pkg/api", module + "pkg/base/wait", "may import only pkg/api"},
		{"pkg/plan/ipam", "math/rand/v2", "pure"},
		{"pkg/plan/ipam", "net/netip", ""},
		{"pkg/plan/ipam", module + "pkg/base/atomicfile", "pure"},
		{"pkg/plan/ipam", module + "pkg/plan/network", ""},
		{"pkg/manager/control", module + "pkg/storage/backups", "pkg/manager may import only"},
		{"pkg/storage/backups", module + "pkg/stacks/releases", "pkg/storage may import only"},
		{"pkg/storage/backups", module + "pkg/manager/leader", "pkg/storage may import only"},
		{"pkg/docker", module + "pkg/dockerapi", "pkg/docker may import only"},
		{"pkg/net/netdev", "github.com/moby/moby/client", "no owner"},
		{"pkg/net/netdev", "github.com/vishvananda/netlink/nl", ""},
		{"pkg/labour", module + "pkg/api", "no rule"},
	} {
		if got := importProblem(c.name, c.path); (got == "") != (c.want == "") || !strings.Contains(got, c.want) {
			t.Errorf("%s imports %s: %q, want %q", c.name, c.path, got, c.want)
		}
	}
}

// clock has the functions that read the clock or wait, by their packages.
var clock = map[string][]string{
	"time": {"Now", "Since", "Until", "Sleep", "After", "AfterFunc", "Tick", "NewTimer", "NewTicker"},
	"wait": {"Sleep", "Poll", "Until", "While"},
}

func TestPurePackagesAskNoClock(t *testing.T) {
	for _, p := range packages(t) {
		if !pure.has(p.name()) {
			continue
		}
		for _, name := range p.GoFiles {
			files := token.NewFileSet()
			file, err := parser.ParseFile(files, filepath.Join(p.Dir, name), nil, parser.SkipObjectResolution)
			if err != nil {
				t.Fatal(err)
			}
			for node := range ast.Preorder(file) {
				selector, isSelector := node.(*ast.SelectorExpr)
				if !isSelector {
					continue
				}
				if x, isName := selector.X.(*ast.Ident); isName && slices.Contains(clock[x.Name], selector.Sel.Name) {
					t.Errorf("%s: %s.%s in a pure package: the time has to be handed in", files.Position(selector.Pos()), x.Name, selector.Sel.Name)
				}
			}
		}
	}
}
