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
	// alone packages do not even import pkg/wait and internal/shell.
	alone bool
}

var goOnly = []string{"golang.org/x/sys", "golang.org/x/sync"}

// rules has an entry for every package outside wires.
var rules = map[string]rule{
	"pkg/api": {pure: true, alone: true},
	// These three need no mention in other rules.
	"internal/shell": {pure: true},
	"pkg/wait":       {},
	"pkg/atomicfile": {},
	// Reads files for packages that get their names from users.
	"pkg/input": {outside: []string{"golang.org/x/text"}},
	// Starts programs for the adapters that run heavy ones.
	"pkg/priority": {},
	// Starts the processes that outlive the daemon.
	"pkg/internal/detached": {},
	// Parses tables of mounts for those who read them.
	"pkg/internal/mounttable": {pure: true},

	// Planners.
	"loadbalancer":         {pure: true, ours: []string{"pkg/api"}},
	"pkg/ipam":             {pure: true, ours: []string{"internal/label", "pkg/api"}},
	"pkg/addrset":          {pure: true},
	"pkg/network":          {pure: true, ours: []string{"pkg/addrset", "pkg/api", "loadbalancer"}},
	"pkg/outlier":          {pure: true, ours: []string{"pkg/api", "loadbalancer"}},
	"pkg/database":         {pure: true, ours: []string{"internal/manual", "pkg/api"}},
	"pkg/home":             {pure: true, ours: []string{"pkg/api", "pkg/database", "pkg/find", "pkg/internal/decoded", "pkg/volume"}},
	"pkg/internal/decoded": {pure: true, ours: []string{"pkg/api"}},
	"pkg/capacity":         {pure: true, ours: []string{"pkg/api", "pkg/network"}},
	"pkg/orchestrator":     {pure: true, ours: []string{"pkg/api", "pkg/capacity", "pkg/database", "pkg/volume"}},
	"pkg/pki":              {pure: true, ours: []string{"pkg/api"}},
	"pkg/scheduler":        {pure: true, ours: []string{"pkg/api", "pkg/database", "pkg/home", "pkg/volume"}},
	"pkg/seal":             {pure: true},
	"pkg/acme/certs":       {pure: true, ours: []string{"pkg/api"}},
	"pkg/backup":           {pure: true, ours: []string{"pkg/api", "pkg/seal"}},
	"pkg/doctor":           {pure: true, ours: []string{"internal/label", "internal/manual", "internal/hostneeds", "pkg/api", "pkg/overview"}},
	"pkg/overview":         {pure: true, ours: []string{"internal/label", "pkg/api"}},
	"pkg/volume":           {pure: true, ours: []string{"pkg/api", "pkg/internal/decoded"}},
	"pkg/passwords":        {pure: true, ours: []string{"pkg/api"}},
	"pkg/find":             {pure: true, ours: []string{"pkg/api"}},
	// Planners that run other planners.
	"pkg/change":             {pure: true, ours: []string{"internal/manual", "pkg/api", "pkg/capacity", "pkg/database", "pkg/find", "pkg/home", "pkg/ipam", "pkg/network", "pkg/orchestrator", "pkg/passwords", "pkg/reconcile", "pkg/scheduler", "pkg/volume", "consensus/store"}},
	"pkg/progress":           {pure: true, ours: []string{"pkg/api", "pkg/database", "pkg/find", "pkg/orchestrator", "pkg/overview", "pkg/scheduler"}},
	"pkg/reconcile":          {pure: true, ours: []string{"pkg/api", "pkg/ipam", "pkg/orchestrator", "pkg/scheduler"}},
	"pkg/reboot":             {pure: true, ours: []string{"pkg/api", "pkg/change", "pkg/find", "pkg/home", "pkg/orchestrator", "pkg/volume"}},
	"pkg/risk":               {pure: true, ours: []string{"pkg/api", "pkg/change", "pkg/database", "pkg/find", "pkg/home", "pkg/network", "pkg/overview", "pkg/reboot", "pkg/scheduler", "pkg/volume"}},
	"pkg/internal/migration": {pure: true, ours: []string{"pkg/acme/certs", "pkg/api", "pkg/feature/notify/news", "pkg/home", "pkg/reboot", "pkg/volume"}},
	"pkg/internal/crash":     {pure: true, ours: []string{"pkg/api", "pkg/plain"}},
	"pkg/plain":              {pure: true},
	"pkg/sizing":             {pure: true},
	// The daemon and the command line share these rules.
	"internal/hostneeds": {pure: true},
	// Words that one package writes and another branches on.
	"internal/label": {pure: true},
	// Nodes, the leader and the command line understand the same patterns.
	"internal/logfilter": {pure: true, ours: []string{"pkg/api", "pkg/plain"}},
	// Names the pages of the manual in messages.
	"internal/manual": {pure: true},
	// Translates to the types of Docker's API.
	"pkg/dockerview": {pure: true, ours: []string{"internal/label", "pkg/api"}, outside: []string{"github.com/moby/moby/api"}},
	"pkg/dockerspec": {pure: true, ours: []string{"pkg/api", "pkg/compose", "pkg/dockerview"}, outside: []string{"github.com/moby/moby/api", "github.com/distribution/reference"}},
	// compose-go logs through logrus, which must be silenced.
	"pkg/compose": {pure: true, files: true, ours: []string{"pkg/api", "pkg/cron", "pkg/database", "pkg/input", "pkg/passwords", "pkg/compose/proxylabels"}, outside: []string{
		"github.com/compose-spec/compose-go/v2", "github.com/distribution/reference", "github.com/sirupsen/logrus", "go.yaml.in/yaml", "golang.org/x/net/idna"}},
	"pkg/cron":                {pure: true, outside: []string{"github.com/hashicorp/cronexpr"}},
	"pkg/firewall/ruleset":    {pure: true, ours: []string{"pkg/api"}},
	"pkg/compose/proxylabels": {pure: true, ours: []string{"pkg/api"}},
	// Replicated by Raft: every manager must compute the same result.
	"consensus/store": {pure: true, ours: []string{"pkg/api"}},

	// Adapters.
	"bpf":            {outside: []string{"github.com/cilium/ebpf"}},
	"consensus":      {ours: []string{"internal/manual", "pkg/api", "pkg/seal", "consensus/store"}, outside: []string{"github.com/hashicorp/raft", "github.com/hashicorp/raft-wal", "go.etcd.io/bbolt", "github.com/hashicorp/go-hclog"}},
	"pkg/dataplane":  {ours: []string{"internal/label", "pkg/api", "bpf", "loadbalancer", "pkg/atomicfile", "pkg/dataplane/pins"}, outside: []string{"github.com/cilium/ebpf", "github.com/vishvananda/netlink", "github.com/safchain/ethtool"}},
	"pkg/dns":        {ours: []string{"pkg/api", "pkg/input"}, outside: []string{"github.com/miekg/dns"}},
	"pkg/door":       {ours: []string{"pkg/api", "loadbalancer", "pkg/ballast", "pkg/outlier", "pkg/addrset", "pkg/door/http1", "pkg/door/wire"}, outside: []string{"github.com/klauspost/compress", "github.com/pires/go-proxyproto", "github.com/quic-go/quic-go", "github.com/tg123/go-htpasswd"}},
	"pkg/fence":      {ours: []string{"pkg/api"}},
	"pkg/floating":   {outside: []string{"github.com/vishvananda/netlink", "github.com/mdlayher/arp", "github.com/mdlayher/ndp"}},
	"pkg/freezer":    {ours: []string{"pkg/internal/detached"}},
	"pkg/firewall":   {ours: []string{"pkg/api", "pkg/firewall/ruleset"}, outside: []string{"github.com/google/nftables", "github.com/vishvananda/netlink", "github.com/cilium/ebpf"}},
	"pkg/membership": {ours: []string{"pkg/api"}, outside: []string{"github.com/hashicorp/memberlist"}},
	"pkg/netdev":     {ours: []string{"pkg/api"}, outside: []string{"github.com/vishvananda/netlink", "github.com/vishvananda/netns", "github.com/google/nftables", "github.com/safchain/ethtool", "github.com/mdlayher/packet"}},
	"pkg/wireguard":  {ours: []string{"pkg/api"}, outside: []string{"golang.zx2c4.com/wireguard/wgctrl", "github.com/vishvananda/netlink"}},
	"pkg/signer":     {ours: []string{"pkg/api"}},
	"pkg/restic":     {ours: []string{"internal/hostneeds", "pkg/api", "pkg/priority"}, outside: []string{"github.com/prometheus/procfs"}},
	"pkg/mirror":     {ours: []string{"pkg/internal/detached", "internal/hostneeds", "pkg/api", "pkg/tree"}},
	"pkg/sysctl":     {},
	"pkg/ballast":    {},
	"pkg/usage":      {ours: []string{"pkg/api"}, outside: []string{"github.com/prometheus/procfs"}},
	"pkg/tree":       {ours: []string{"internal/hostneeds", "pkg/api", "pkg/priority"}, outside: []string{"github.com/docker/go-units"}},
	"pkg/history":    {ours: []string{"pkg/api"}},
	"pkg/rpc":        {ours: []string{"internal/label", "pkg/api", "pkg/pki"}, outside: []string{"connectrpc.com/connect"}},

	// The daemon's end of the front door's socket, and the messages on it.
	"pkg/door/keeper": {ours: []string{"pkg/api", "loadbalancer", "pkg/outlier", "pkg/door/wire"}},
	"pkg/door/wire":   {pure: true, ours: []string{"pkg/api", "loadbalancer", "pkg/outlier"}},
	// The rest of the front door's part in the daemon.
	"pkg/door/routing":   {pure: true, ours: []string{"pkg/api", "pkg/network"}},
	"pkg/door/feed":      {ours: []string{"pkg/api", "pkg/door/routing", "pkg/rpc"}},
	"pkg/door/accesslog": {pure: true, ours: []string{"pkg/api", "pkg/plain"}},
	"pkg/door/metrics":   {ours: []string{"pkg/api", "pkg/plain"}, outside: []string{"github.com/prometheus/client_golang"}},
	// The routes of a stack that is rolled back.
	"pkg/door/pastroutes": {pure: true, ours: []string{"pkg/api", "pkg/find"}},
	// Lookups in large lists of addresses.
	// The front door's connections to tasks.
	"pkg/door/http1": {outside: []string{"golang.org/x/net/http/httpguts"}},

	// The Docker Engine: tasks, images and builds, and what they share.
	"pkg/docker": {ours: dockerPart("pkg/internal/crash", "pkg/internal/mounttable", "pkg/docker/images", "pkg/docker/internal/logfiles", "pkg/freezer", "pkg/tree"), outside: []string{"github.com/moby/moby", "github.com/moby/go-archive", "github.com/moby/sys", "github.com/moby/term",
		"github.com/containerd/errdefs",
		"github.com/containerd/containerd/api", "google.golang.org/grpc"}},
	"pkg/docker/images": {ours: dockerPart("pkg/input"), outside: []string{"github.com/moby/moby", "github.com/moby/docker-image-spec", "github.com/klauspost/compress",
		"github.com/containerd/errdefs", "github.com/distribution/reference", "github.com/docker/cli/cli/config", "github.com/opencontainers"}},
	// BuildKit's interface has types of fsutil and grpc.
	"pkg/docker/builds": {ours: dockerPart("pkg/docker/images", "pkg/input"), outside: []string{"github.com/moby", "github.com/tonistiigi/fsutil", "google.golang.org/grpc",
		"github.com/distribution/reference", "github.com/opencontainers"}},
	"pkg/docker/localfiles":          {ours: []string{"pkg/api"}, outside: []string{"github.com/moby/go-archive"}},
	"pkg/docker/internal/dockerd":    {ours: []string{"pkg/api"}, outside: []string{"github.com/moby/moby"}},
	"pkg/docker/internal/dockertest": {ours: dockerPart("tests/need"), outside: []string{"github.com/moby/moby"}},
	"pkg/docker/internal/imagetar":   {pure: true},
	"pkg/docker/internal/keyed":      {pure: true},
	"pkg/docker/internal/logfiles":   {outside: []string{"google.golang.org/protobuf"}},

	// A part of the data plane, for that alone.
	"pkg/dataplane/pins": {ours: []string{"bpf"}, outside: []string{"github.com/cilium/ebpf", "github.com/vishvananda/netlink"}},

	// Loops.
	"pkg/acme":    {ours: []string{"pkg/api", "pkg/pki", "pkg/acme/certs"}, outside: []string{"github.com/mholt/acmez", "github.com/go-acme/lego", "github.com/miekg/dns"}},
	"pkg/agent":   {ours: loop("internal/logfilter", "pkg/internal/crash", "pkg/internal/logbatch", "pkg/rpc")},
	"pkg/control": {ours: loop("internal/label", "pkg/feature", "pkg/internal/audit", "pkg/rpc", "pkg/control/agents", "pkg/control/attach", "pkg/control/images", "pkg/control/internal/breakin", "pkg/control/members", "pkg/control/observe", "pkg/control/resources", "pkg/control/services", "pkg/control/settings")},
	"pkg/leader":  {ours: loop("pkg/capacity", "pkg/internal/migration", "consensus", "consensus/store")},
	"pkg/metrics": {ours: loop("pkg/atomicfile", "pkg/dataplane", "pkg/dns", "pkg/feature", "pkg/overview", "pkg/plain", "pkg/reboot", "consensus"), outside: []string{"github.com/prometheus/client_golang", "github.com/prometheus/client_model"}},

	// The name server's process, and the daemon's side of it.
	"pkg/nameserver": {ours: []string{"pkg/internal/detached", "pkg/api", "pkg/dataplane", "pkg/dns", "pkg/netdev"}},

	// The subjects of pkg/control. Like features, they meet in feature.Manager.
	"pkg/control/agents":           {ours: feature("pkg/control/internal/pace", "consensus/store")},
	"pkg/control/attach":           {ours: feature()},
	"pkg/control/images":           {ours: feature(), outside: []string{"github.com/docker/go-units"}},
	"pkg/control/members":          {ours: feature("pkg/leader", "pkg/reboot")},
	"pkg/control/observe":          {ours: feature("internal/label", "internal/logfilter", "pkg/door/accesslog", "pkg/history", "pkg/internal/audit", "pkg/internal/logbatch", "pkg/resume", "consensus/store")},
	"pkg/control/resources":        {ours: feature()},
	"pkg/control/services":         {ours: feature("pkg/control/images", "pkg/control/internal/pace", "pkg/overview", "pkg/reboot"), outside: []string{"github.com/docker/go-units"}},
	"pkg/control/settings":         {ours: feature("pkg/backup", "pkg/leader", "pkg/seal")},
	"pkg/control/internal/breakin": {ours: feature("internal/manual", "pkg/control/members", "pkg/leader")},
	"pkg/control/internal/pace":    {pure: true},
	"pkg/control/internal/fixture": {pure: true, ours: []string{"pkg/api"}},

	// The seam, and the features behind it. Only pkg/node imports a feature.
	"pkg/feature":              {ours: loop("pkg/change", "pkg/leader", "pkg/passwords", "pkg/rpc", "consensus/store")},
	"pkg/feature/addressapi":   {ours: feature()},
	"pkg/feature/addresshooks": {ours: feature("pkg/reboot")},
	"pkg/feature/jobs":         {ours: feature("pkg/cron", "pkg/overview")},
	"pkg/feature/backups":      {ours: feature("pkg/feature/backups/work", "pkg/backup", "pkg/cron", "pkg/overview", "pkg/reboot", "pkg/restic", "pkg/risk", "pkg/seal", "consensus/store")},
	"pkg/feature/backups/work": {ours: []string{"pkg/api", "pkg/database", "pkg/restic", "pkg/rpc", "pkg/tree"}, outside: []string{"github.com/gofrs/flock"}},
	"pkg/feature/builder":      {ours: feature()},
	"pkg/feature/encryption":   {ours: feature()},
	"pkg/feature/deployers":    {ours: feature(), outside: []string{"github.com/distribution/reference"}},
	"pkg/feature/frontdoor":    {ours: feature("pkg/acme", "pkg/addrset", "consensus/store"), outside: []string{"github.com/docker/go-units"}},
	"pkg/feature/imagegc":      {ours: feature(), outside: []string{"github.com/distribution/reference"}},
	"pkg/feature/judge":        {ours: feature("pkg/overview")},
	"pkg/feature/mirrors":      {ours: feature("internal/manual", "pkg/mirror", "pkg/overview", "pkg/reboot", "pkg/risk", "pkg/tree")},
	"pkg/feature/netrules":     {ours: feature("pkg/addrset")},
	"pkg/feature/notify":       {ours: feature("pkg/feature/notify/news", "pkg/feature/notify/send", "pkg/overview", "pkg/reboot")},
	"pkg/feature/notify/news":  {pure: true, ours: []string{"pkg/api", "pkg/change", "pkg/doctor", "pkg/find", "pkg/overview", "pkg/plain", "pkg/progress"}},
	"pkg/feature/notify/send":  {ours: []string{"pkg/api", "pkg/feature/notify/news"}, outside: []string{"github.com/emersion"}},
	"pkg/feature/outliers":     {ours: feature("pkg/overview")},
	"pkg/feature/reboots":      {ours: feature("pkg/reboot", "pkg/risk")},
	"pkg/feature/risks":        {ours: feature("pkg/overview", "pkg/risk")},
	"pkg/feature/releases":     {ours: feature("pkg/door/pastroutes", "pkg/passwords")},
	"pkg/feature/volumes":      {ours: feature("pkg/internal/mounttable", "pkg/tree"), outside: []string{"github.com/docker/go-units"}},
	"pkg/feature/webui":        {ours: feature("pkg/ui")},

	// The socket that answers Docker's API.
	"pkg/feature/dockerapi":          {ours: feature("pkg/dockerview", "pkg/feature/dockerapi/dialect", "pkg/feature/dockerapi/holder", "pkg/feature/dockerapi/swarmapi"), outside: []string{"github.com/moby/moby/api"}},
	"pkg/feature/dockerapi/holder":   {ours: []string{"pkg/internal/detached"}},
	"pkg/feature/dockerapi/dialect":  {ours: []string{"pkg/api"}},
	"pkg/feature/dockerapi/swarmapi": {ours: feature("consensus/store", "pkg/dockerspec", "pkg/dockerview", "pkg/feature/dockerapi/dialect", "pkg/internal/logbatch"), outside: []string{"github.com/moby/moby/api"}},

	// Keeps connections when a floating address moves.
	"pkg/feature/addresses/flows": {ours: []string{"pkg/api", "pkg/network", "pkg/rpc"}},

	// Floating addresses, and the choice of their holders.
	"pkg/feature/addresses":          {ours: feature("pkg/feature/addresses/election", "pkg/floating", "pkg/reboot")},
	"pkg/feature/addresses/election": {pure: true, ours: []string{"pkg/api"}},

	// Records the calls of users.
	"pkg/internal/audit": {ours: []string{"pkg/api", "pkg/rpc"}},

	// Continues streams at another manager.
	"pkg/resume": {ours: []string{"pkg/api", "pkg/internal/logbatch", "pkg/rpc"}},
	// Nodes, managers and clients share the batches of logs.
	"pkg/internal/logbatch": {ours: []string{"pkg/api"}},

	// The web page, a client of the API like the command line.
	"pkg/ui": {ours: []string{"internal/label", "pkg/api", "pkg/acme/certs", "pkg/change", "pkg/overview", "pkg/passwords", "pkg/pki", "pkg/plain", "pkg/resume", "pkg/rpc"}, outside: []string{"golang.org/x/net/netutil"}},

	// The command line talks to a daemon, and knows nothing of what runs in one.
	"cmd/orch": {
		ours: append(commandLine("addresscmd", "cacmd", "cli", "clustercmd", "contextcmd", "contexts", "doctorcmd", "eventscmd", "filter", "httpcmd", "imagecmd", "inspectcmd", "jobcmd", "labcmd", "migrate", "netcmd", "networkcmd", "nodecmd", "notifycmd", "packages", "riskcmd", "secretcmd", "servicecmd", "stackcmd", "taskcmd", "terminal", "top", "uicmd", "usercmd", "volumecmd", "whycmd"),
			"pkg/api", "pkg/docker", "pkg/node", "pkg/overview", "pkg/rpc"),
		outside: []string{"github.com/spf13"},
	},
	// The groups of commands.
	"cmd/orch/internal/addresscmd": {ours: append(commandLine("cli", "cliflag", "filter", "fit", "humanize", "table"), "pkg/api"), outside: []string{"github.com/spf13"}},
	"cmd/orch/internal/cacmd":      {ours: append(commandLine("cli", "httpcmd", "humanize", "table"), "pkg/api", "pkg/input", "pkg/pki"), outside: []string{"github.com/spf13"}},
	"cmd/orch/internal/clustercmd": {ours: append(commandLine("cacmd", "cli", "cliflag", "contexts", "doctorcmd", "httpcmd", "humanize", "packages", "rebootcmd", "remote", "riskcmd", "setup", "table", "templates", "terminal", "upgrade", "volumecmd"), "pkg/api", "pkg/backup", "pkg/dockerview", "pkg/doctor", "pkg/input", "pkg/overview", "pkg/rpc", "pkg/seal"), outside: []string{"github.com/spf13", "golang.org/x/term"}},
	"cmd/orch/internal/contextcmd": {ours: append(commandLine("cli", "contexts", "remote", "table"), "pkg/api", "pkg/input"), outside: []string{"github.com/spf13"}},
	"cmd/orch/internal/doctorcmd":  {ours: append(commandLine("cli", "riskcmd", "table", "terminal", "top"), "pkg/api", "pkg/doctor", "pkg/overview", "pkg/rpc"), outside: []string{"github.com/spf13"}},
	"cmd/orch/internal/eventscmd":  {ours: append(commandLine("cli", "cliflag", "filter", "retry", "table", "templates"), "pkg/api", "pkg/dockerview", "pkg/resume", "pkg/rpc"), outside: []string{"github.com/spf13"}},
	"cmd/orch/internal/httpcmd":    {ours: append(commandLine("cli", "cliflag", "filter", "fit", "table", "templates"), "pkg/api", "pkg/door/accesslog", "pkg/overview", "pkg/plain", "pkg/resume", "pkg/rpc"), outside: []string{"github.com/spf13"}},
	"cmd/orch/internal/imagecmd":   {ours: append(commandLine("cli", "humanize", "table"), "pkg/api", "pkg/overview"), outside: []string{"github.com/spf13"}},
	"cmd/orch/internal/inspectcmd": {ours: append(commandLine("cli", "inspect", "networkcmd", "nodecmd", "secretcmd", "servicecmd", "taskcmd"), "pkg/api", "pkg/dockerview", "pkg/overview"), outside: []string{"github.com/spf13"}},
	"cmd/orch/internal/jobcmd":     {ours: append(commandLine("cli", "filter", "fit", "humanize", "logs", "retry", "table"), "pkg/api", "pkg/overview", "pkg/rpc"), outside: []string{"github.com/spf13"}},
	"cmd/orch/internal/labcmd":     {ours: append(commandLine("cli"), "pkg/lab", "pkg/overview"), outside: []string{"github.com/spf13"}},
	"cmd/orch/internal/netcmd":     {ours: append(commandLine("cli", "humanize", "retry", "rulecmd", "table"), "pkg/api", "pkg/overview"), outside: []string{"github.com/spf13"}},
	"cmd/orch/internal/networkcmd": {ours: append(commandLine("cli", "cliflag", "filter", "fit", "humanize", "inspect", "table"), "pkg/api", "pkg/dockerview"), outside: []string{"github.com/spf13"}},
	"cmd/orch/internal/nodecmd":    {ours: append(commandLine("cli", "cliflag", "converge", "doctorcmd", "filter", "fit", "humanize", "inspect", "plans", "retry", "riskcmd", "setup", "table", "taskcmd", "templates", "volumecmd"), "pkg/api", "pkg/dockerview", "pkg/overview", "pkg/rpc"), outside: []string{"github.com/spf13"}},
	"cmd/orch/internal/notifycmd":  {ours: append(commandLine("cli", "filter", "fit", "humanize", "table", "terminal"), "pkg/api"), outside: []string{"github.com/spf13"}},
	"cmd/orch/internal/rebootcmd":  {ours: append(commandLine("cli", "humanize", "remote", "retry", "terminal", "upgrade"), "pkg/api", "pkg/overview", "pkg/plain", "pkg/reboot", "pkg/rpc"), outside: []string{"github.com/spf13"}},
	"cmd/orch/internal/riskcmd":    {ours: append(commandLine("cli", "stackfiles", "table"), "pkg/api", "pkg/overview", "pkg/plain", "pkg/rpc"), outside: []string{"github.com/spf13"}},
	"cmd/orch/internal/rulecmd":    {ours: append(commandLine("cli", "filter", "humanize", "rangefile", "table", "terminal"), "pkg/api", "pkg/rpc"), outside: []string{"github.com/spf13"}},
	"cmd/orch/internal/secretcmd":  {ours: append(commandLine("cli", "cliflag", "filter", "fit", "humanize", "inspect", "table", "terminal"), "pkg/api", "pkg/dockerview"), outside: []string{"github.com/spf13"}},
	"cmd/orch/internal/servicecmd": {ours: append(commandLine("building", "cli", "cliflag", "converge", "filter", "fit", "httpcmd", "humanize", "inspect", "logs", "plans", "specflags", "table", "taskcmd", "templates"), "pkg/api", "pkg/compose", "pkg/dockerview", "pkg/overview"), outside: []string{"github.com/spf13"}},
	"cmd/orch/internal/stackcmd":   {ours: append(commandLine("building", "cli", "cliflag", "converge", "filter", "fit", "humanize", "logs", "plans", "riskcmd", "servicecmd", "specflags", "stackfiles", "table", "taskcmd", "templates"), "pkg/api", "pkg/change", "pkg/compose", "pkg/rpc"), outside: []string{"github.com/spf13"}},
	"cmd/orch/internal/taskcmd":    {ours: append(commandLine("attach", "building", "cli", "filter", "fit", "humanize", "stackfiles", "table", "templates", "terminal"), "pkg/api", "pkg/compose", "pkg/docker/localfiles", "pkg/dockerview", "pkg/input", "pkg/overview", "pkg/resume", "pkg/rpc"), outside: []string{"github.com/spf13"}},
	"cmd/orch/internal/uicmd":      {ours: append(commandLine("cli", "cliflag", "humanize"), "pkg/api", "pkg/rpc", "pkg/ui"), outside: []string{"github.com/spf13"}},
	"cmd/orch/internal/usercmd":    {ours: append(commandLine("cli", "contexts", "humanize", "table"), "pkg/api", "pkg/pki"), outside: []string{"github.com/spf13"}},
	"cmd/orch/internal/volumecmd":  {ours: append(commandLine("cli", "cliflag", "converge", "filter", "fit", "humanize", "inspect", "retry", "table", "templates", "terminal"), "pkg/api", "pkg/input", "pkg/overview", "pkg/plain", "pkg/rpc"), outside: []string{"github.com/spf13", "golang.org/x/crypto/ssh"}},
	"cmd/orch/internal/whycmd":     {ours: append(commandLine("cli", "humanize", "templates"), "pkg/api"), outside: []string{"github.com/spf13"}},

	// The libraries of the command line.
	"cmd/orch/internal/rangefile":  {ours: []string{"pkg/api", "pkg/input"}},
	"cmd/orch/internal/attach":     {ours: append(commandLine("cli", "terminal"), "pkg/api", "pkg/resume", "pkg/rpc"), outside: []string{"github.com/spf13", "golang.org/x/term"}},
	"cmd/orch/internal/building":   {ours: append(commandLine("cli", "retry", "terminal"), "pkg/api", "pkg/compose", "pkg/docker/builds", "pkg/docker/images", "pkg/resume", "pkg/rpc"), outside: []string{"github.com/spf13"}},
	"cmd/orch/internal/cli":        {ours: append(commandLine("cliflag", "contexts", "retry", "templates", "terminal"), "internal/manual", "pkg/api", "pkg/compose", "pkg/input", "pkg/rpc"), outside: []string{"github.com/spf13"}},
	"cmd/orch/internal/cliflag":    {outside: []string{"github.com/spf13"}},
	"cmd/orch/internal/clitest":    {ours: []string{"pkg/api", "pkg/overview", "pkg/pki", "pkg/rpc"}},
	"cmd/orch/internal/cmdtest":    {ours: append(commandLine("cli", "clitest", "filter", "table"), "pkg/api", "pkg/overview", "pkg/rpc"), outside: []string{"github.com/google/go-cmp", "github.com/spf13"}},
	"cmd/orch/internal/contexts":   {ours: append(commandLine("humanize", "remote"), "pkg/api", "pkg/input", "pkg/pki", "pkg/rpc"), outside: []string{"github.com/gofrs/flock"}},
	"cmd/orch/internal/converge":   {ours: append(commandLine("cli", "cliflag", "humanize", "retry", "terminal"), "pkg/api", "pkg/database", "pkg/overview", "pkg/progress", "pkg/rpc"), outside: []string{"github.com/spf13"}},
	"cmd/orch/internal/filter":     {ours: commandLine(), outside: []string{"github.com/spf13"}},
	"cmd/orch/internal/fit":        {pure: true, ours: commandLine()},
	"cmd/orch/internal/humanize":   {ours: append(commandLine(), "pkg/overview", "pkg/plain"), outside: []string{"github.com/docker/go-units"}},
	"cmd/orch/internal/inspect":    {ours: append(commandLine("cli", "templates"), "pkg/api"), outside: []string{"github.com/spf13"}},
	"cmd/orch/internal/lists":      {pure: true},
	"cmd/orch/internal/logs":       {ours: append(commandLine("cli", "cliflag", "retry", "terminal"), "internal/logfilter", "pkg/api", "pkg/plain", "pkg/resume", "pkg/rpc"), outside: []string{"github.com/spf13"}},
	"cmd/orch/internal/packages":   {ours: append(commandLine("remote"), "internal/manual")},
	"cmd/orch/internal/plans":      {ours: append(commandLine("cli", "humanize"), "pkg/api", "pkg/change", "pkg/overview", "pkg/rpc"), outside: []string{"github.com/spf13"}},
	"cmd/orch/internal/remote":     {ours: []string{"pkg/plain"}, outside: []string{"golang.org/x/term"}},
	"cmd/orch/internal/retry":      {ours: []string{"pkg/api"}},
	"cmd/orch/internal/setup":      {ours: append(commandLine("cli", "contexts", "humanize", "packages", "remote", "retry"), "pkg/api", "pkg/doctor", "pkg/input", "pkg/ipam", "pkg/network", "pkg/pki", "pkg/sizing", "internal/hostneeds"), outside: []string{"github.com/spf13"}},
	"cmd/orch/internal/specflags":  {ours: append(commandLine("cliflag"), "pkg/api", "pkg/compose", "pkg/overview"), outside: []string{"github.com/spf13"}},
	"cmd/orch/internal/stackfiles": {ours: append(commandLine("cli", "contexts"), "pkg/api", "pkg/compose", "pkg/input"), outside: []string{"github.com/compose-spec/compose-go/v2", "github.com/spf13"}},
	"cmd/orch/internal/table":      {ours: commandLine("filter", "fit", "humanize", "templates", "terminal"), outside: []string{"github.com/spf13"}},
	"cmd/orch/internal/templates":  {ours: append(commandLine("fit"), "pkg/dockerview")},
	"cmd/orch/internal/terminal":   {ours: append(commandLine(), "pkg/plain"), outside: []string{"golang.org/x/term"}},
	"cmd/orch/internal/top":        {ours: append(commandLine("cli", "fit", "retry", "table", "terminal"), "pkg/api", "pkg/overview", "pkg/resume", "pkg/rpc"), outside: []string{"github.com/spf13", "golang.org/x/term"}},
	"cmd/orch/internal/upgrade":    {ours: append(commandLine("humanize", "packages", "remote", "retry"), "internal/manual", "pkg/api", "pkg/firewall/ruleset", "pkg/overview", "pkg/plain", "pkg/rpc"), outside: []string{"golang.org/x/sync"}},

	// The move from a Docker Swarm.
	"cmd/orch/internal/migrate": {ours: append(commandLine("building", "cli", "converge", "migrate/planner", "retry", "stackfiles", "templates"), "pkg/api", "pkg/change", "pkg/docker/images", "pkg/doctor", "pkg/plain", "pkg/rpc"),
		outside: []string{"github.com/spf13", "github.com/moby/moby", "github.com/containerd/errdefs", "github.com/gofrs/flock"}},
	"cmd/orch/internal/migrate/planner": {pure: true, ours: append(commandLine(), "pkg/api", "pkg/change", "pkg/compose", "pkg/overview", "pkg/plain"), outside: []string{"github.com/moby/moby/api", "github.com/compose-spec/compose-go/v2", "go.yaml.in/yaml"}},
}

// loop returns the packages that a loop may import: api, all planners, and more.
func loop(more ...string) []string {
	return append([]string{"pkg/api", "loadbalancer", "pkg/ipam", "pkg/network", "pkg/orchestrator", "pkg/outlier", "pkg/pki", "pkg/scheduler", "pkg/acme/certs", "pkg/database", "pkg/find", "pkg/home", "pkg/progress", "pkg/reconcile", "pkg/volume"}, more...)
}

// feature returns the packages that a feature may import: those of a loop, the seam, and more.
func feature(more ...string) []string {
	return loop(append(more, "pkg/change", "pkg/feature", "pkg/rpc")...)
}

// dockerPart returns the packages that a part of pkg/docker may import.
func dockerPart(more ...string) []string {
	return append([]string{"pkg/api", "pkg/docker/internal/dockerd", "pkg/docker/internal/imagetar", "pkg/docker/internal/keyed"}, more...)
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
		case slices.Contains(r.ours, name), name == "pkg/wait" && !r.alone, name == "internal/shell" && !r.alone, name == "pkg/atomicfile" && !r.pure:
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
		{"pkg/api", module + "pkg/ipam", "nothing of this module"},
		{"pkg/api", module + "pkg/wait", "nothing of this module"},
		{"pkg/netdev", module + "pkg/wait", ""},
		{"pkg/ipam", "math/rand/v2", "pure"},
		{"pkg/ipam", "net/netip", ""},
		{"pkg/scheduler", module + "pkg/docker", "only pkg/api"},
		{"pkg/netdev", module + "pkg/dataplane", "only pkg/api"},
		{"pkg/netdev", "github.com/moby/moby/client", "belongs to another package"},
		{"pkg/netdev", "github.com/vishvananda/netlink/nl", ""},
		{"pkg/netdev", "golang.org/x/sys/unix", ""},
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
