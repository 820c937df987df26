// Package deps checks the dependency rule of CONTRIBUTING.md. pkg/api imports only the
// standard library. Planners are pure and import only api. Adapters import api and the one
// outside library that they own, but no other adapter. Loops connect planners and adapters.
// Only commands, pkg/node and tests import everything.
package deps

import (
	"encoding/json"
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

const module = "github.com/orch-dev/orch/"

// rule lists the packages that a package may import in addition to the standard library.
type rule struct {
	// ours are packages of this module, relative to its root.
	ours []string
	// outside are import path prefixes of other modules.
	outside []string
	// pure packages use no clock, no randomness and no network. They open no files either,
	// unless files is set.
	pure, files bool
	// alone packages do not even import pkg/base/wait and pkg/base/shell.
	alone bool
}

var goOnly = []string{"golang.org/x/sys", "golang.org/x/sync"}

// rules has an entry for every package outside wires.
var rules = map[string]rule{
	"pkg/api": {pure: true, alone: true},
	// These three need no mention in other rules.
	"pkg/base/shell":      {pure: true},
	"pkg/base/wait":       {},
	"pkg/base/atomicfile": {},
	// Reads files for packages that get their names from users.
	"pkg/base/input": {outside: []string{"golang.org/x/text"}},
	// Starts programs for the adapters that run heavy ones.
	"pkg/base/priority": {},
	// Starts the processes that outlive the daemon.
	"pkg/base/detached": {},
	// Parses tables of mounts for those who read them.
	"pkg/base/mounttable": {pure: true},

	// Planners.
	"loadbalancer":              {pure: true, ours: []string{"pkg/api"}},
	"pkg/plan/ipam":             {pure: true, ours: []string{"pkg/base/label", "pkg/api"}},
	"pkg/base/addrset":          {pure: true},
	"pkg/plan/network":          {pure: true, ours: []string{"pkg/base/addrset", "pkg/api", "loadbalancer"}},
	"pkg/plan/outlier":          {pure: true, ours: []string{"pkg/api", "loadbalancer"}},
	"pkg/plan/database":         {pure: true, ours: []string{"pkg/base/manual", "pkg/api"}},
	"pkg/plan/home":             {pure: true, ours: []string{"pkg/api", "pkg/plan/database", "pkg/plan/find", "pkg/plan/internal/decoded", "pkg/plan/volume"}},
	"pkg/plan/internal/decoded": {pure: true, ours: []string{"pkg/api"}},
	"pkg/plan/capacity":         {pure: true, ours: []string{"pkg/api", "pkg/plan/network"}},
	"pkg/plan/orchestrator":     {pure: true, ours: []string{"pkg/api", "pkg/plan/capacity", "pkg/plan/database", "pkg/plan/volume"}},
	"pkg/pki":                   {pure: true, ours: []string{"pkg/api"}},
	"pkg/plan/scheduler":        {pure: true, ours: []string{"pkg/api", "pkg/plan/database", "pkg/plan/home", "pkg/plan/volume"}},
	"pkg/base/seal":             {pure: true},
	"pkg/plan/certs":            {pure: true, ours: []string{"pkg/api"}},
	"pkg/manager/statefile":     {pure: true, ours: []string{"pkg/api", "pkg/base/seal"}},
	"pkg/plan/doctor":           {pure: true, ours: []string{"pkg/base/label", "pkg/base/manual", "pkg/base/hostneeds", "pkg/api", "pkg/plan/overview"}},
	"pkg/plan/overview":         {pure: true, ours: []string{"pkg/base/label", "pkg/api"}},
	"pkg/plan/volume":           {pure: true, ours: []string{"pkg/api", "pkg/plan/internal/decoded"}},
	"pkg/plan/passwords":        {pure: true, ours: []string{"pkg/api"}},
	"pkg/plan/find":             {pure: true, ours: []string{"pkg/api"}},
	// Planners that run other planners.
	"pkg/plan/change":    {pure: true, ours: []string{"pkg/base/manual", "pkg/api", "pkg/plan/capacity", "pkg/plan/database", "pkg/plan/find", "pkg/plan/home", "pkg/plan/ipam", "pkg/plan/network", "pkg/plan/orchestrator", "pkg/plan/passwords", "pkg/plan/reconcile", "pkg/plan/scheduler", "pkg/plan/volume", "consensus/store"}},
	"pkg/plan/progress":  {pure: true, ours: []string{"pkg/api", "pkg/plan/database", "pkg/plan/find", "pkg/plan/orchestrator", "pkg/plan/overview", "pkg/plan/scheduler"}},
	"pkg/plan/reconcile": {pure: true, ours: []string{"pkg/api", "pkg/plan/ipam", "pkg/plan/orchestrator", "pkg/plan/scheduler"}},
	"pkg/plan/reboot":    {pure: true, ours: []string{"pkg/api", "pkg/plan/change", "pkg/plan/find", "pkg/plan/home", "pkg/plan/orchestrator", "pkg/plan/volume"}},
	"pkg/plan/risk":      {pure: true, ours: []string{"pkg/api", "pkg/plan/change", "pkg/plan/database", "pkg/plan/find", "pkg/plan/home", "pkg/plan/network", "pkg/plan/overview", "pkg/plan/reboot", "pkg/plan/scheduler", "pkg/plan/volume"}},
	"pkg/plan/oldstate":  {pure: true, ours: []string{"pkg/plan/certs", "pkg/api", "pkg/plan/news", "pkg/plan/home", "pkg/plan/reboot", "pkg/plan/volume"}},
	"pkg/base/crash":     {pure: true, ours: []string{"pkg/api", "pkg/base/plain"}},
	"pkg/base/plain":     {pure: true},
	"pkg/base/hostneeds": {pure: true},
	// The daemon and the command line share these rules.
	"pkg/base/hostneeds": {pure: true},
	// Words that one package writes and another branches on.
	"pkg/base/label": {pure: true},
	// Nodes, the leader and the command line understand the same patterns.
	"pkg/plan/logfilter": {pure: true, ours: []string{"pkg/api", "pkg/base/plain"}},
	// Names the pages of the manual in messages.
	"pkg/base/manual": {pure: true},
	// Translates to the types of Docker's API.
	"pkg/dockerapi/dockerview": {pure: true, ours: []string{"pkg/base/label", "pkg/api"}, outside: []string{"github.com/moby/moby/api"}},
	"pkg/dockerapi/dockerspec": {pure: true, ours: []string{"pkg/api", "pkg/compose", "pkg/dockerapi/dockerview"}, outside: []string{"github.com/moby/moby/api", "github.com/distribution/reference"}},
	// compose-go logs through logrus, which must be silenced.
	"pkg/compose": {pure: true, files: true, ours: []string{"pkg/api", "pkg/base/cron", "pkg/plan/database", "pkg/base/input", "pkg/plan/passwords", "pkg/compose/internal/proxylabels"}, outside: []string{
		"github.com/compose-spec/compose-go/v2", "github.com/distribution/reference", "github.com/sirupsen/logrus", "go.yaml.in/yaml", "golang.org/x/net/idna"}},
	"pkg/base/cron":                    {pure: true, outside: []string{"github.com/hashicorp/cronexpr"}},
	"pkg/plan/ruleset":                 {pure: true, ours: []string{"pkg/api"}},
	"pkg/compose/internal/proxylabels": {pure: true, ours: []string{"pkg/api"}},
	// Replicated by Raft: every manager must compute the same result.
	"consensus/store": {pure: true, ours: []string{"pkg/api"}},

	// Adapters.
	"bpf":                          {outside: []string{"github.com/cilium/ebpf"}},
	"consensus":                    {ours: []string{"pkg/base/manual", "pkg/api", "pkg/base/seal", "consensus/store"}, outside: []string{"github.com/hashicorp/raft", "github.com/hashicorp/raft-wal", "go.etcd.io/bbolt", "github.com/hashicorp/go-hclog"}},
	"pkg/net/dataplane":            {ours: []string{"pkg/base/label", "pkg/api", "bpf", "loadbalancer", "pkg/base/atomicfile", "pkg/net/dataplane/pins"}, outside: []string{"github.com/cilium/ebpf", "github.com/vishvananda/netlink", "github.com/safchain/ethtool"}},
	"pkg/net/nameserver/dns":       {ours: []string{"pkg/api", "pkg/base/input"}, outside: []string{"github.com/miekg/dns"}},
	"pkg/frontdoor/httpproxy":      {ours: []string{"pkg/api", "loadbalancer", "pkg/base/ballast", "pkg/plan/outlier", "pkg/base/addrset", "pkg/frontdoor/httpproxy/http1", "pkg/frontdoor/wire"}, outside: []string{"github.com/klauspost/compress", "github.com/pires/go-proxyproto", "github.com/quic-go/quic-go", "github.com/tg123/go-htpasswd"}},
	"pkg/agent/fence":              {ours: []string{"pkg/api"}},
	"pkg/net/addresses/floating":   {outside: []string{"github.com/vishvananda/netlink", "github.com/mdlayher/arp", "github.com/mdlayher/ndp"}},
	"pkg/docker/freezer":           {ours: []string{"pkg/base/detached"}},
	"pkg/net/firewall":             {ours: []string{"pkg/api", "pkg/plan/ruleset"}, outside: []string{"github.com/google/nftables", "github.com/vishvananda/netlink", "github.com/cilium/ebpf"}},
	"pkg/agent/membership":         {ours: []string{"pkg/api"}, outside: []string{"github.com/hashicorp/memberlist"}},
	"pkg/net/netdev":               {ours: []string{"pkg/api"}, outside: []string{"github.com/vishvananda/netlink", "github.com/vishvananda/netns", "github.com/google/nftables", "github.com/safchain/ethtool", "github.com/mdlayher/packet"}},
	"pkg/net/wireguard":            {ours: []string{"pkg/api"}, outside: []string{"golang.zx2c4.com/wireguard/wgctrl", "github.com/vishvananda/netlink"}},
	"pkg/manager/signer":           {ours: []string{"pkg/api"}},
	"pkg/storage/backups/restic":   {ours: []string{"pkg/base/hostneeds", "pkg/api", "pkg/base/priority"}, outside: []string{"github.com/prometheus/procfs"}},
	"pkg/storage/mirrors/blockdev": {ours: []string{"pkg/base/detached", "pkg/base/hostneeds", "pkg/api", "pkg/base/tree"}},
	"pkg/net/sysctl":               {},
	"pkg/base/ballast":             {},
	"pkg/agent/usage":              {ours: []string{"pkg/api"}, outside: []string{"github.com/prometheus/procfs"}},
	"pkg/base/tree":                {ours: []string{"pkg/base/hostneeds", "pkg/api", "pkg/base/priority"}, outside: []string{"github.com/docker/go-units"}},
	"pkg/manager/history":          {ours: []string{"pkg/api"}},
	"pkg/rpc":                      {ours: []string{"pkg/base/label", "pkg/api", "pkg/pki"}, outside: []string{"connectrpc.com/connect"}},

	// The daemon's end of the front door's socket, and the messages on it.
	"pkg/frontdoor/keeper": {ours: []string{"pkg/api", "loadbalancer", "pkg/plan/outlier", "pkg/frontdoor/wire"}},
	"pkg/frontdoor/wire":   {pure: true, ours: []string{"pkg/api", "loadbalancer", "pkg/plan/outlier"}},
	// The rest of the front door's part in the daemon.
	"pkg/plan/routing":      {pure: true, ours: []string{"pkg/api", "pkg/plan/network"}},
	"pkg/frontdoor/feed":    {ours: []string{"pkg/api", "pkg/plan/routing", "pkg/rpc"}},
	"pkg/plan/accesslog":    {pure: true, ours: []string{"pkg/api", "pkg/base/plain"}},
	"pkg/frontdoor/metrics": {ours: []string{"pkg/api", "pkg/base/plain"}, outside: []string{"github.com/prometheus/client_golang"}},
	// The routes of a stack that is rolled back.
	"pkg/plan/pastroutes": {pure: true, ours: []string{"pkg/api", "pkg/plan/find"}},
	// Lookups in large lists of addresses.
	// The front door's connections to tasks.
	"pkg/frontdoor/httpproxy/http1": {outside: []string{"golang.org/x/net/http/httpguts"}},

	// The Docker Engine: tasks, images and builds, and what they share.
	"pkg/docker": {ours: dockerPart("pkg/base/crash", "pkg/base/mounttable", "pkg/docker/images", "pkg/docker/internal/logfiles", "pkg/docker/freezer", "pkg/base/tree"), outside: []string{"github.com/moby/moby", "github.com/moby/go-archive", "github.com/moby/sys", "github.com/moby/term",
		"github.com/containerd/errdefs",
		"github.com/containerd/containerd/api", "google.golang.org/grpc"}},
	"pkg/docker/images": {ours: dockerPart("pkg/base/input"), outside: []string{"github.com/moby/moby", "github.com/moby/docker-image-spec", "github.com/klauspost/compress",
		"github.com/containerd/errdefs", "github.com/distribution/reference", "github.com/docker/cli/cli/config", "github.com/opencontainers"}},
	// BuildKit's interface has types of fsutil and grpc.
	"pkg/docker/builds": {ours: dockerPart("pkg/docker/images", "pkg/base/input"), outside: []string{"github.com/moby", "github.com/tonistiigi/fsutil", "google.golang.org/grpc",
		"github.com/distribution/reference", "github.com/opencontainers"}},
	"pkg/docker/localfiles":          {ours: []string{"pkg/api"}, outside: []string{"github.com/moby/go-archive"}},
	"pkg/docker/internal/dockerd":    {ours: []string{"pkg/api"}, outside: []string{"github.com/moby/moby"}},
	"pkg/docker/internal/dockertest": {ours: dockerPart("tests/need"), outside: []string{"github.com/moby/moby"}},
	"pkg/docker/internal/imagetar":   {pure: true},
	"pkg/base/keyed":                 {pure: true},
	"pkg/docker/internal/logfiles":   {outside: []string{"google.golang.org/protobuf"}},

	// A part of the data plane, for that alone.
	"pkg/net/dataplane/pins": {ours: []string{"bpf"}, outside: []string{"github.com/cilium/ebpf", "github.com/vishvananda/netlink"}},

	// Loops.
	"pkg/frontdoor/acme":  {ours: []string{"pkg/api", "pkg/pki", "pkg/plan/certs"}, outside: []string{"github.com/mholt/acmez", "github.com/go-acme/lego", "github.com/miekg/dns"}},
	"pkg/agent":           {ours: loop("pkg/plan/logfilter", "pkg/base/crash", "pkg/rpc/logbatch", "pkg/rpc")},
	"pkg/manager/control": {ours: loop("pkg/base/label", "pkg/manager/feature", "pkg/manager/audit", "pkg/rpc", "pkg/manager/control/agents", "pkg/manager/control/attach", "pkg/manager/control/images", "pkg/manager/control/internal/breakin", "pkg/manager/control/members", "pkg/manager/control/observe", "pkg/manager/control/resources", "pkg/manager/control/services", "pkg/manager/control/settings")},
	"pkg/manager/leader":  {ours: loop("pkg/plan/capacity", "pkg/plan/oldstate", "consensus", "consensus/store")},
	"pkg/operate/metrics": {ours: loop("pkg/base/atomicfile", "pkg/net/dataplane", "pkg/net/nameserver/dns", "pkg/manager/feature", "pkg/plan/overview", "pkg/base/plain", "pkg/plan/reboot", "consensus"), outside: []string{"github.com/prometheus/client_golang", "github.com/prometheus/client_model"}},

	// The name server's process, and the daemon's side of it.
	"pkg/net/nameserver": {ours: []string{"pkg/base/detached", "pkg/api", "pkg/net/dataplane", "pkg/net/nameserver/dns", "pkg/net/netdev"}},

	// The subjects of pkg/manager/control. Like features, they meet in feature.Manager.
	"pkg/manager/control/agents":           {ours: feature("pkg/manager/control/internal/pace", "consensus/store")},
	"pkg/manager/control/attach":           {ours: feature()},
	"pkg/manager/control/images":           {ours: feature(), outside: []string{"github.com/docker/go-units"}},
	"pkg/manager/control/members":          {ours: feature("pkg/manager/leader", "pkg/plan/reboot")},
	"pkg/manager/control/observe":          {ours: feature("pkg/base/label", "pkg/plan/logfilter", "pkg/plan/accesslog", "pkg/manager/history", "pkg/manager/audit", "pkg/rpc/logbatch", "pkg/rpc/resume", "consensus/store")},
	"pkg/manager/control/resources":        {ours: feature()},
	"pkg/manager/control/services":         {ours: feature("pkg/manager/control/images", "pkg/manager/control/internal/pace", "pkg/plan/overview", "pkg/plan/reboot"), outside: []string{"github.com/docker/go-units"}},
	"pkg/manager/control/settings":         {ours: feature("pkg/manager/statefile", "pkg/manager/leader", "pkg/base/seal")},
	"pkg/manager/control/internal/breakin": {ours: feature("pkg/base/manual", "pkg/manager/control/members", "pkg/manager/leader")},
	"pkg/manager/control/internal/pace":    {pure: true},
	"pkg/manager/control/internal/fixture": {pure: true, ours: []string{"pkg/api"}},

	// The seam, and the features behind it. Only pkg/node imports a feature.
	"pkg/manager/feature":            {ours: loop("pkg/plan/change", "pkg/manager/leader", "pkg/plan/passwords", "pkg/rpc", "consensus/store")},
	"pkg/net/addresses/addressapi":   {ours: feature()},
	"pkg/net/addresses/addresshooks": {ours: feature("pkg/plan/reboot")},
	"pkg/stacks/jobs":                {ours: feature("pkg/base/cron", "pkg/plan/overview")},
	"pkg/storage/backups":            {ours: feature("pkg/storage/backups/work", "pkg/manager/statefile", "pkg/base/cron", "pkg/plan/overview", "pkg/plan/reboot", "pkg/storage/backups/restic", "pkg/plan/risk", "pkg/base/seal", "consensus/store")},
	"pkg/storage/backups/work":       {ours: []string{"pkg/api", "pkg/plan/database", "pkg/storage/backups/restic", "pkg/rpc", "pkg/base/tree"}, outside: []string{"github.com/gofrs/flock"}},
	"pkg/stacks/builder":             {ours: feature()},
	"pkg/net/encryption":             {ours: feature()},
	"pkg/stacks/deployers":           {ours: feature(), outside: []string{"github.com/distribution/reference"}},
	"pkg/frontdoor":                  {ours: feature("pkg/frontdoor/acme", "pkg/base/addrset", "consensus/store"), outside: []string{"github.com/docker/go-units"}},
	"pkg/stacks/imagegc":             {ours: feature(), outside: []string{"github.com/distribution/reference"}},
	"pkg/stacks/errorrate":           {ours: feature("pkg/plan/overview")},
	"pkg/storage/mirrors":            {ours: feature("pkg/base/manual", "pkg/storage/mirrors/blockdev", "pkg/plan/overview", "pkg/plan/reboot", "pkg/plan/risk", "pkg/base/tree")},
	"pkg/net/netrules":               {ours: feature("pkg/base/addrset")},
	"pkg/operate/notify":             {ours: feature("pkg/plan/news", "pkg/operate/notify/send", "pkg/plan/overview", "pkg/plan/reboot")},
	"pkg/plan/news":                  {pure: true, ours: []string{"pkg/api", "pkg/plan/change", "pkg/plan/doctor", "pkg/plan/find", "pkg/plan/overview", "pkg/base/plain", "pkg/plan/progress"}},
	"pkg/operate/notify/send":        {ours: []string{"pkg/api", "pkg/plan/news"}, outside: []string{"github.com/emersion"}},
	"pkg/net/outliers":               {ours: feature("pkg/plan/overview")},
	"pkg/operate/reboots":            {ours: feature("pkg/plan/reboot", "pkg/plan/risk")},
	"pkg/operate/risks":              {ours: feature("pkg/plan/overview", "pkg/plan/risk")},
	"pkg/stacks/releases":            {ours: feature("pkg/plan/pastroutes", "pkg/plan/passwords")},
	"pkg/storage/volumes":            {ours: feature("pkg/base/mounttable", "pkg/base/tree"), outside: []string{"github.com/docker/go-units"}},
	"pkg/operate/webui":              {ours: feature("pkg/operate/webui/webpages")},

	// The socket that answers Docker's API.
	"pkg/dockerapi":          {ours: feature("pkg/dockerapi/dockerview", "pkg/dockerapi/dialect", "pkg/dockerapi/holder", "pkg/dockerapi/swarmapi"), outside: []string{"github.com/moby/moby/api"}},
	"pkg/dockerapi/holder":   {ours: []string{"pkg/base/detached"}},
	"pkg/dockerapi/dialect":  {ours: []string{"pkg/api"}},
	"pkg/dockerapi/swarmapi": {ours: feature("consensus/store", "pkg/dockerapi/dockerspec", "pkg/dockerapi/dockerview", "pkg/dockerapi/dialect", "pkg/rpc/logbatch"), outside: []string{"github.com/moby/moby/api"}},

	// Keeps connections when a floating address moves.
	"pkg/net/addresses/flows": {ours: []string{"pkg/api", "pkg/plan/network", "pkg/rpc"}},

	// Floating addresses, and the choice of their holders.
	"pkg/net/addresses":      {ours: feature("pkg/plan/addressholder", "pkg/net/addresses/floating", "pkg/plan/reboot")},
	"pkg/plan/addressholder": {pure: true, ours: []string{"pkg/api"}},

	// Records the calls of users.
	"pkg/manager/audit": {ours: []string{"pkg/api", "pkg/rpc"}},

	// Continues streams at another manager.
	"pkg/rpc/resume": {ours: []string{"pkg/api", "pkg/rpc/logbatch", "pkg/rpc"}},
	// Nodes, managers and clients share the batches of logs.
	"pkg/rpc/logbatch": {ours: []string{"pkg/api"}},

	// The web page, a client of the API like the command line.
	"pkg/operate/webui/webpages": {ours: []string{"pkg/base/label", "pkg/api", "pkg/plan/certs", "pkg/plan/change", "pkg/plan/overview", "pkg/plan/passwords", "pkg/pki", "pkg/base/plain", "pkg/rpc/resume", "pkg/rpc"}, outside: []string{"golang.org/x/net/netutil"}},

	// The command line talks to a daemon, and knows nothing of what runs in one.
	"cmd/orch": {
		ours: append(commandLine("addresscmd", "cacmd", "cli", "clustercmd", "contextcmd", "contexts", "doctorcmd", "eventscmd", "filter", "httpcmd", "imagecmd", "inspectcmd", "jobcmd", "labcmd", "migrate", "netcmd", "networkcmd", "nodecmd", "notifycmd", "packages", "riskcmd", "secretcmd", "servicecmd", "stackcmd", "taskcmd", "terminal", "top", "uicmd", "usercmd", "volumecmd", "whycmd"),
			"pkg/api", "pkg/docker", "pkg/node", "pkg/plan/overview", "pkg/rpc"),
		outside: []string{"github.com/spf13"},
	},
	// The groups of commands.
	"cmd/orch/internal/addresscmd": {ours: append(commandLine("cli", "cliflag", "filter", "fit", "humanize", "table"), "pkg/api"), outside: []string{"github.com/spf13"}},
	"cmd/orch/internal/cacmd":      {ours: append(commandLine("cli", "httpcmd", "humanize", "table"), "pkg/api", "pkg/base/input", "pkg/pki"), outside: []string{"github.com/spf13"}},
	"cmd/orch/internal/clustercmd": {ours: append(commandLine("cacmd", "cli", "cliflag", "contexts", "doctorcmd", "httpcmd", "humanize", "packages", "rebootcmd", "remote", "riskcmd", "setup", "table", "templates", "terminal", "upgrade", "volumecmd"), "pkg/api", "pkg/manager/statefile", "pkg/dockerapi/dockerview", "pkg/plan/doctor", "pkg/base/input", "pkg/plan/overview", "pkg/rpc", "pkg/base/seal"), outside: []string{"github.com/spf13", "golang.org/x/term"}},
	"cmd/orch/internal/contextcmd": {ours: append(commandLine("cli", "contexts", "remote", "table"), "pkg/api", "pkg/base/input"), outside: []string{"github.com/spf13"}},
	"cmd/orch/internal/doctorcmd":  {ours: append(commandLine("cli", "riskcmd", "table", "terminal", "top"), "pkg/api", "pkg/plan/doctor", "pkg/plan/overview", "pkg/rpc"), outside: []string{"github.com/spf13"}},
	"cmd/orch/internal/eventscmd":  {ours: append(commandLine("cli", "cliflag", "filter", "retry", "table", "templates"), "pkg/api", "pkg/dockerapi/dockerview", "pkg/rpc/resume", "pkg/rpc"), outside: []string{"github.com/spf13"}},
	"cmd/orch/internal/httpcmd":    {ours: append(commandLine("cli", "cliflag", "filter", "fit", "table", "templates"), "pkg/api", "pkg/plan/accesslog", "pkg/plan/overview", "pkg/base/plain", "pkg/rpc/resume", "pkg/rpc"), outside: []string{"github.com/spf13"}},
	"cmd/orch/internal/imagecmd":   {ours: append(commandLine("cli", "humanize", "table"), "pkg/api", "pkg/plan/overview"), outside: []string{"github.com/spf13"}},
	"cmd/orch/internal/inspectcmd": {ours: append(commandLine("cli", "inspect", "networkcmd", "nodecmd", "secretcmd", "servicecmd", "taskcmd"), "pkg/api", "pkg/dockerapi/dockerview", "pkg/plan/overview"), outside: []string{"github.com/spf13"}},
	"cmd/orch/internal/jobcmd":     {ours: append(commandLine("cli", "filter", "fit", "humanize", "logs", "retry", "table"), "pkg/api", "pkg/plan/overview", "pkg/rpc"), outside: []string{"github.com/spf13"}},
	"cmd/orch/internal/labcmd":     {ours: append(commandLine("cli"), "pkg/lab", "pkg/plan/overview"), outside: []string{"github.com/spf13"}},
	"cmd/orch/internal/netcmd":     {ours: append(commandLine("cli", "humanize", "retry", "rulecmd", "table"), "pkg/api", "pkg/plan/overview"), outside: []string{"github.com/spf13"}},
	"cmd/orch/internal/networkcmd": {ours: append(commandLine("cli", "cliflag", "filter", "fit", "humanize", "inspect", "table"), "pkg/api", "pkg/dockerapi/dockerview"), outside: []string{"github.com/spf13"}},
	"cmd/orch/internal/nodecmd":    {ours: append(commandLine("cli", "cliflag", "converge", "doctorcmd", "filter", "fit", "humanize", "inspect", "plans", "retry", "riskcmd", "setup", "table", "taskcmd", "templates", "volumecmd"), "pkg/api", "pkg/dockerapi/dockerview", "pkg/plan/overview", "pkg/rpc"), outside: []string{"github.com/spf13"}},
	"cmd/orch/internal/notifycmd":  {ours: append(commandLine("cli", "filter", "fit", "humanize", "table", "terminal"), "pkg/api"), outside: []string{"github.com/spf13"}},
	"cmd/orch/internal/rebootcmd":  {ours: append(commandLine("cli", "humanize", "remote", "retry", "terminal", "upgrade"), "pkg/api", "pkg/plan/overview", "pkg/base/plain", "pkg/plan/reboot", "pkg/rpc"), outside: []string{"github.com/spf13"}},
	"cmd/orch/internal/riskcmd":    {ours: append(commandLine("cli", "stackfiles", "table"), "pkg/api", "pkg/plan/overview", "pkg/base/plain", "pkg/rpc"), outside: []string{"github.com/spf13"}},
	"cmd/orch/internal/rulecmd":    {ours: append(commandLine("cli", "filter", "humanize", "rangefile", "table", "terminal"), "pkg/api", "pkg/rpc"), outside: []string{"github.com/spf13"}},
	"cmd/orch/internal/secretcmd":  {ours: append(commandLine("cli", "cliflag", "filter", "fit", "humanize", "inspect", "table", "terminal"), "pkg/api", "pkg/dockerapi/dockerview"), outside: []string{"github.com/spf13"}},
	"cmd/orch/internal/servicecmd": {ours: append(commandLine("building", "cli", "cliflag", "converge", "filter", "fit", "httpcmd", "humanize", "inspect", "logs", "plans", "specflags", "table", "taskcmd", "templates"), "pkg/api", "pkg/compose", "pkg/dockerapi/dockerview", "pkg/plan/overview"), outside: []string{"github.com/spf13"}},
	"cmd/orch/internal/stackcmd":   {ours: append(commandLine("building", "cli", "cliflag", "converge", "filter", "fit", "humanize", "logs", "plans", "riskcmd", "servicecmd", "specflags", "stackfiles", "table", "taskcmd", "templates"), "pkg/api", "pkg/plan/change", "pkg/compose", "pkg/rpc"), outside: []string{"github.com/spf13"}},
	"cmd/orch/internal/taskcmd":    {ours: append(commandLine("attach", "building", "cli", "filter", "fit", "humanize", "stackfiles", "table", "templates", "terminal"), "pkg/api", "pkg/compose", "pkg/docker/localfiles", "pkg/dockerapi/dockerview", "pkg/base/input", "pkg/plan/overview", "pkg/rpc/resume", "pkg/rpc"), outside: []string{"github.com/spf13"}},
	"cmd/orch/internal/uicmd":      {ours: append(commandLine("cli", "cliflag", "humanize"), "pkg/api", "pkg/rpc", "pkg/operate/webui/webpages"), outside: []string{"github.com/spf13"}},
	"cmd/orch/internal/usercmd":    {ours: append(commandLine("cli", "contexts", "humanize", "table"), "pkg/api", "pkg/pki"), outside: []string{"github.com/spf13"}},
	"cmd/orch/internal/volumecmd":  {ours: append(commandLine("cli", "cliflag", "converge", "filter", "fit", "humanize", "inspect", "retry", "table", "templates", "terminal"), "pkg/api", "pkg/base/input", "pkg/plan/overview", "pkg/base/plain", "pkg/rpc"), outside: []string{"github.com/spf13", "golang.org/x/crypto/ssh"}},
	"cmd/orch/internal/whycmd":     {ours: append(commandLine("cli", "humanize", "templates"), "pkg/api"), outside: []string{"github.com/spf13"}},

	// The libraries of the command line.
	"cmd/orch/internal/rangefile":  {ours: []string{"pkg/api", "pkg/base/input"}},
	"cmd/orch/internal/attach":     {ours: append(commandLine("cli", "terminal"), "pkg/api", "pkg/rpc/resume", "pkg/rpc"), outside: []string{"github.com/spf13", "golang.org/x/term"}},
	"cmd/orch/internal/building":   {ours: append(commandLine("cli", "retry", "terminal"), "pkg/api", "pkg/compose", "pkg/docker/builds", "pkg/docker/images", "pkg/rpc/resume", "pkg/rpc"), outside: []string{"github.com/spf13"}},
	"cmd/orch/internal/cli":        {ours: append(commandLine("cliflag", "contexts", "retry", "templates", "terminal"), "pkg/base/manual", "pkg/api", "pkg/compose", "pkg/base/input", "pkg/rpc"), outside: []string{"github.com/spf13"}},
	"cmd/orch/internal/cliflag":    {outside: []string{"github.com/spf13"}},
	"cmd/orch/internal/clitest":    {ours: []string{"pkg/api", "pkg/plan/overview", "pkg/pki", "pkg/rpc"}},
	"cmd/orch/internal/cmdtest":    {ours: append(commandLine("cli", "clitest", "filter", "table"), "pkg/api", "pkg/plan/overview", "pkg/rpc"), outside: []string{"github.com/google/go-cmp", "github.com/spf13"}},
	"cmd/orch/internal/contexts":   {ours: append(commandLine("humanize", "remote"), "pkg/api", "pkg/base/input", "pkg/pki", "pkg/rpc"), outside: []string{"github.com/gofrs/flock"}},
	"cmd/orch/internal/converge":   {ours: append(commandLine("cli", "cliflag", "humanize", "retry", "terminal"), "pkg/api", "pkg/plan/database", "pkg/plan/overview", "pkg/plan/progress", "pkg/rpc"), outside: []string{"github.com/spf13"}},
	"cmd/orch/internal/filter":     {ours: commandLine(), outside: []string{"github.com/spf13"}},
	"cmd/orch/internal/fit":        {pure: true, ours: commandLine()},
	"cmd/orch/internal/humanize":   {ours: append(commandLine(), "pkg/plan/overview", "pkg/base/plain"), outside: []string{"github.com/docker/go-units"}},
	"cmd/orch/internal/inspect":    {ours: append(commandLine("cli", "templates"), "pkg/api"), outside: []string{"github.com/spf13"}},
	"cmd/orch/internal/lists":      {pure: true},
	"cmd/orch/internal/logs":       {ours: append(commandLine("cli", "cliflag", "retry", "terminal"), "pkg/plan/logfilter", "pkg/api", "pkg/base/plain", "pkg/rpc/resume", "pkg/rpc"), outside: []string{"github.com/spf13"}},
	"cmd/orch/internal/packages":   {ours: append(commandLine("remote"), "pkg/base/manual")},
	"cmd/orch/internal/plans":      {ours: append(commandLine("cli", "humanize"), "pkg/api", "pkg/plan/change", "pkg/plan/overview", "pkg/rpc"), outside: []string{"github.com/spf13"}},
	"cmd/orch/internal/remote":     {ours: []string{"pkg/base/plain"}, outside: []string{"golang.org/x/term"}},
	"cmd/orch/internal/retry":      {ours: []string{"pkg/api"}},
	"cmd/orch/internal/setup":      {ours: append(commandLine("cli", "contexts", "humanize", "packages", "remote", "retry"), "pkg/api", "pkg/plan/doctor", "pkg/base/input", "pkg/plan/ipam", "pkg/plan/network", "pkg/pki", "pkg/base/hostneeds", "pkg/base/hostneeds"), outside: []string{"github.com/spf13"}},
	"cmd/orch/internal/specflags":  {ours: append(commandLine("cliflag"), "pkg/api", "pkg/compose", "pkg/plan/overview"), outside: []string{"github.com/spf13"}},
	"cmd/orch/internal/stackfiles": {ours: append(commandLine("cli", "contexts"), "pkg/api", "pkg/compose", "pkg/base/input"), outside: []string{"github.com/compose-spec/compose-go/v2", "github.com/spf13"}},
	"cmd/orch/internal/table":      {ours: commandLine("filter", "fit", "humanize", "templates", "terminal"), outside: []string{"github.com/spf13"}},
	"cmd/orch/internal/templates":  {ours: append(commandLine("fit"), "pkg/dockerapi/dockerview")},
	"cmd/orch/internal/terminal":   {ours: append(commandLine(), "pkg/base/plain"), outside: []string{"golang.org/x/term"}},
	"cmd/orch/internal/top":        {ours: append(commandLine("cli", "fit", "retry", "table", "terminal"), "pkg/api", "pkg/plan/overview", "pkg/rpc/resume", "pkg/rpc"), outside: []string{"github.com/spf13", "golang.org/x/term"}},
	"cmd/orch/internal/upgrade":    {ours: append(commandLine("humanize", "packages", "remote", "retry"), "pkg/base/manual", "pkg/api", "pkg/plan/ruleset", "pkg/plan/overview", "pkg/base/plain", "pkg/rpc"), outside: []string{"golang.org/x/sync"}},

	// The move from a Docker Swarm.
	"cmd/orch/internal/migrate": {ours: append(commandLine("building", "cli", "converge", "migrate/planner", "retry", "stackfiles", "templates"), "pkg/api", "pkg/plan/change", "pkg/docker/images", "pkg/plan/doctor", "pkg/base/plain", "pkg/rpc"),
		outside: []string{"github.com/spf13", "github.com/moby/moby", "github.com/containerd/errdefs", "github.com/gofrs/flock"}},
	"cmd/orch/internal/migrate/planner": {pure: true, ours: append(commandLine(), "pkg/api", "pkg/plan/change", "pkg/compose", "pkg/plan/overview", "pkg/base/plain"), outside: []string{"github.com/moby/moby/api", "github.com/compose-spec/compose-go/v2", "go.yaml.in/yaml"}},
}

// loop returns the packages that a loop may import: api, all planners, and more.
func loop(more ...string) []string {
	return append([]string{"pkg/api", "loadbalancer", "pkg/plan/ipam", "pkg/plan/network", "pkg/plan/orchestrator", "pkg/plan/outlier", "pkg/pki", "pkg/plan/scheduler", "pkg/plan/certs", "pkg/plan/database", "pkg/plan/find", "pkg/plan/home", "pkg/plan/progress", "pkg/plan/reconcile", "pkg/plan/volume"}, more...)
}

// feature returns the packages that a feature may import: those of a loop, the seam, and more.
func feature(more ...string) []string {
	return loop(append(more, "pkg/plan/change", "pkg/manager/feature", "pkg/rpc")...)
}

// dockerPart returns the packages that a part of pkg/docker may import.
func dockerPart(more ...string) []string {
	return append([]string{"pkg/api", "pkg/docker/internal/dockerd", "pkg/docker/internal/imagetar", "pkg/base/keyed"}, more...)
}

// commandLine returns the paths of libraries of the command line. Package lists needs no mention.
func commandLine(names ...string) (paths []string) {
	for _, name := range append(names, "lists") {
		paths = append(paths, "cmd/orch/internal/"+name)
	}
	return paths
}

// wires lists the directories whose packages may import anything.
var wires = []string{"pkg/node", "examples", "pkg/lab", "tests"}

type goPackage struct {
	ImportPath string
	Dir        string
	Doc        string
	GoFiles    []string
	Imports    []string
	Module     *struct{ Dir string }
}

func (p goPackage) name() string { return strings.TrimPrefix(p.ImportPath, module) }

func (p goPackage) wires() bool {
	return slices.ContainsFunc(wires, func(tree string) bool {
		return p.name() == tree || strings.HasPrefix(p.name(), tree+"/")
	})
}

// packages returns the module's packages, without tests.
func packages(t *testing.T) []goPackage {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "go", "list", "-e", "-json=ImportPath,Dir,Doc,GoFiles,Imports,Module", "./...")
	cmd.Dir = filepath.Join("..", "..")
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("go list: %v", err)
	}
	var list []goPackage
	for decoder := json.NewDecoder(strings.NewReader(string(out))); ; {
		var p goPackage
		if err := decoder.Decode(&p); errors.Is(err, io.EOF) {
			return list
		} else if err != nil {
			t.Fatal(err)
		}
		if len(p.GoFiles) > 0 {
			list = append(list, p)
		}
	}
}

func TestImports(t *testing.T) {
	for _, p := range packages(t) {
		if p.wires() {
			continue
		}
		r, known := rules[p.name()]
		if !known {
			t.Errorf("%s has no entry in tests/deps: say there what kind of package it is and what it may import", p.name())
			continue
		}
		for _, path := range p.Imports {
			if problem := r.check(path); problem != "" {
				t.Errorf("%s imports %s: %s", p.name(), strings.TrimPrefix(path, module), problem)
			}
		}
	}
}

// impure lists packages of the standard library that pure packages must not import.
var impure = []string{"crypto/rand", "math/rand", "math/rand/v2", "net", "net/http", "os/exec", "os/signal", "syscall", "log", "log/slog"}

// check returns the problem of an import, or "".
func (r rule) check(path string) string {
	if name, ours := strings.CutPrefix(path, module); ours {
		switch {
		case slices.Contains(r.ours, name), name == "pkg/base/wait" && !r.alone, name == "pkg/base/shell" && !r.alone, name == "pkg/base/atomicfile" && !r.pure:
			return ""
		case len(r.ours) == 0:
			return "it may import nothing of this module"
		default:
			return "of this module it may import only " + strings.Join(r.ours, ", ")
		}
	}
	if !strings.Contains(strings.SplitN(path, "/", 2)[0], ".") { // the standard library
		if r.pure && (slices.Contains(impure, path) || path == "os" && !r.files) {
			return "it is pure, and has to be handed what it would get from there"
		}
		return ""
	}
	allowed := r.outside
	if !r.pure {
		allowed = append(slices.Clone(r.outside), goOnly...)
	}
	if slices.ContainsFunc(allowed, func(prefix string) bool { return path == prefix || strings.HasPrefix(path, prefix+"/") }) {
		return ""
	}
	if len(allowed) == 0 {
		return "it may import only the standard library and api"
	}
	return "that library belongs to another package; it may import only " + strings.Join(allowed, ", ")
}

// clock lists the functions of package time that read the clock or wait.
var clock = []string{"Now", "Since", "Until", "Sleep", "After", "AfterFunc", "Tick", "NewTimer", "NewTicker"}

func TestPurePackagesAskNoClock(t *testing.T) {
	for _, p := range packages(t) {
		if !rules[p.name()].pure {
			continue
		}
		for _, name := range p.GoFiles {
			files := token.NewFileSet()
			file, err := parser.ParseFile(files, filepath.Join(p.Dir, name), nil, parser.SkipObjectResolution)
			if err != nil {
				t.Fatal(err)
			}
			ast.Inspect(file, func(node ast.Node) bool {
				selector, ok := node.(*ast.SelectorExpr)
				if !ok {
					return true
				}
				if x, ok := selector.X.(*ast.Ident); ok && x.Name == "time" && slices.Contains(clock, selector.Sel.Name) {
					t.Errorf("%s: time.%s in a pure package: the time has to be handed in", files.Position(selector.Pos()), selector.Sel.Name)
				}
				if x, ok := selector.X.(*ast.Ident); ok && x.Name == "wait" && slices.Contains([]string{"Sleep", "Poll", "Until", "While"}, selector.Sel.Name) {
					t.Errorf("%s: wait.%s in a pure package: it may use only wait.Backoff", files.Position(selector.Pos()), selector.Sel.Name)
				}
				return true
			})
		}
	}
}

func TestPackagesAreDocumented(t *testing.T) {
	for _, p := range packages(t) {
		if p.Doc == "" {
			t.Errorf("%s has no package comment", p.name())
		}
	}
}

// The checks themselves, on imports that must not pass.
func TestRuleCheck(t *testing.T) {
	for _, c := range []struct {
		name, path string
		want       string
	}{
		{"pkg/api", "github.com/hashicorp/raft", "only the standard library"},
		{"pkg/api", module + "pkg/plan/ipam", "nothing of this module"},
		{"pkg/api", module + "pkg/base/wait", "nothing of this module"},
		{"pkg/net/netdev", module + "pkg/base/wait", ""},
		{"pkg/plan/ipam", "math/rand/v2", "pure"},
		{"pkg/plan/ipam", "net/netip", ""},
		{"pkg/plan/scheduler", module + "pkg/docker", "only pkg/api"},
		{"pkg/net/netdev", module + "pkg/net/dataplane", "only pkg/api"},
		{"pkg/net/netdev", "github.com/moby/moby/client", "belongs to another package"},
		{"pkg/net/netdev", "github.com/vishvananda/netlink/nl", ""},
		{"pkg/net/netdev", "golang.org/x/sys/unix", ""},
	} {
		got := rules[c.name].check(c.path)
		if c.want == "" && got != "" || !strings.Contains(got, c.want) {
			t.Errorf("%s imports %s: %q, want %q", c.name, c.path, got, c.want)
		}
	}
	if got := fmt.Sprint(goPackage{ImportPath: module + "pkg/labour"}.wires()); got != "false" {
		t.Error("a name that begins like a wiring package counts as one")
	}
}
