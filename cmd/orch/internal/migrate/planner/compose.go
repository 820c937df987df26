package planner

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"regexp"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/api/types/swarm"
	"go.yaml.in/yaml/v4"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/shell"
	"github.com/orch-dev/orch/pkg/compose"
	"github.com/orch-dev/orch/pkg/plan/change"
)

// Load reads the stack's compose file, as `orch deploy` does.
func (s *Stack) Load(ctx context.Context) (*compose.Project, error) {
	return compose.Load(ctx, s.Name, []compose.Source{{Name: s.FileName(), Content: []byte(s.Compose)}}, compose.Options{WorkingDir: "/"})
}

// writer builds the compose file of one stack.
type writer struct {
	*planner
	stack *Stack
	file  *types.Project
	keys  map[string]string // of networks and volumes in the file, by kind and name
	// hosts has extra_hosts by service. The types of compose-go would sort the addresses of a name.
	hosts map[string][]string
}

// writeCompose writes a stack's compose file. What `orch deploy` says about the file becomes a refusal or a note.
func (p *planner) writeCompose(ctx context.Context, stack *Stack) {
	w := &writer{planner: p, stack: stack, keys: map[string]string{}, hosts: map[string][]string{}, file: &types.Project{
		Name: stack.Name, Services: types.Services{}, Networks: types.Networks{}, Volumes: types.Volumes{}, Secrets: types.Secrets{}, Configs: types.Configs{},
	}}
	for _, s := range stack.Services {
		w.file.Services[s.Key] = (&serviceWriter{writer: w, Service: s}).write()
	}
	text, err := w.encode()
	stack.Compose = fmt.Sprintf("# Written by orch migrate from %s in Docker Swarm.\n%s", stack.SwarmName, text)
	var project *compose.Project
	if err == nil {
		project, err = stack.Load(ctx)
	}
	placeless := func(problem compose.Problem) compose.Problem {
		problem.File = ""
		return problem
	}
	switch problems, listed := errors.AsType[*compose.Problems](err); {
	case listed:
		for _, problem := range problems.List {
			p.refuse("%s: %s", stack.SwarmName, placeless(problem))
		}
	case err != nil:
		p.refuse("%s: %v", stack.SwarmName, err)
	default:
		for _, problem := range project.Warnings {
			p.note("%s: %s", stack.SwarmName, placeless(problem))
		}
	}
}

// encode returns the file as YAML. It doubles each $ in values, which would otherwise begin a variable.
func (w *writer) encode() ([]byte, error) {
	var root yaml.Node
	if err := root.Encode(w.file); err != nil {
		return nil, err
	}
	for key, hosts := range w.hosts {
		service, list := valueOf(valueOf(&root, "services"), key), &yaml.Node{Kind: yaml.SequenceNode}
		for _, host := range hosts {
			list.Content = append(list.Content, textNode(host))
		}
		service.Content = append(service.Content, textNode("extra_hosts"), list)
	}
	var escape func(n *yaml.Node, depth int)
	escape = func(n *yaml.Node, depth int) {
		n.Value = strings.ReplaceAll(n.Value, "$", "$$")
		for i := 1; n.Kind == yaml.MappingNode && i < len(n.Content); i += 2 {
			if key := n.Content[i-1].Value; depth > 1 && (key == "labels" || key == "environment") { // not a service's name
				listIfExtended(n.Content[i])
			}
		}
		for i, child := range n.Content {
			if n.Kind != yaml.MappingNode || i%2 == 1 {
				escape(child, depth+1)
			}
		}
	}
	escape(&root, 0)
	var out bytes.Buffer
	encoder := yaml.NewEncoder(&out)
	encoder.SetIndent(2)
	err := errors.Join(encoder.Encode(&root), encoder.Close())
	return out.Bytes(), err
}

func textNode(text string) *yaml.Node {
	return &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str", Value: text}
}

// valueOf returns the value of a key that a mapping has.
func valueOf(mapping *yaml.Node, key string) *yaml.Node {
	i := 0
	for mapping.Content[i].Value != key {
		i += 2
	}
	return mapping.Content[i+1]
}

// listIfExtended turns a mapping of texts into a list of NAME=VALUE if a name would be read as an extension.
func listIfExtended(n *yaml.Node) {
	var items []*yaml.Node
	extended := false
	for i := 1; n.Kind == yaml.MappingNode && i < len(n.Content); i += 2 {
		item, value := n.Content[i-1].Value, n.Content[i]
		if extended = extended || strings.HasPrefix(item, "x-"); value.ShortTag() != "!!null" {
			item += "=" + value.Value
		}
		items = append(items, textNode(item))
	}
	if extended {
		*n = yaml.Node{Kind: yaml.SequenceNode, Content: items}
	}
}

var notInKey = regexp.MustCompile(`[^a-zA-Z0-9._-]+`)

// key returns the key of a network or a volume in the file.
func (w *writer) key(kind, name string) string {
	if w.keys[kind+name] == "" {
		key := strings.Trim(notInKey.ReplaceAllString(strings.TrimPrefix(name, w.stack.SwarmName+"_"), ""), ".")
		for key == "" || slices.Contains(slices.Collect(maps.Values(w.keys)), kind+key) {
			key += "_"
		}
		w.keys[kind+name] = kind + key
	}
	return strings.TrimPrefix(w.keys[kind+name], kind)
}

// ownLabels returns labels without those of docker stack deploy.
func ownLabels(labels map[string]string) map[string]string {
	own := maps.Clone(labels)
	delete(own, labelStack)
	delete(own, labelImage)
	return own
}

// network declares an overlay network, and returns its key. The network stays in its stack if no earlier deploy of
// the move needs the network.
func (w *writer) network(n *network.Network) string {
	_, encrypted := n.Options["encrypted"]
	spec := api.NetworkSpec{Name: n.Name, Internal: n.Internal, Encrypted: encrypted}
	w.noteNetwork(n)
	first := w.firstUser(n)
	declared := types.NetworkConfig{Name: n.Name, External: true}
	switch at := slices.IndexFunc(w.Orch.Networks, func(o api.Network) bool { return o.Name == n.Name && !o.Removing }); {
	case at >= 0:
		if there := w.Orch.Networks[at]; there.Internal != spec.Internal || there.Encrypted != spec.Encrypted {
			w.refuse("orch has a network %s already, which differs in internal or encrypted: remove it with `orch network rm %[1]s`", shell.Operand(n.Name))
		}
	case first.SwarmName != n.Labels[labelStack]:
		if !slices.Contains(w.move.Networks, spec) {
			w.move.Networks = append(w.move.Networks, spec)
		}
	case first == w.stack:
		declared = types.NetworkConfig{Name: n.Name, Internal: n.Internal}
		if encrypted {
			declared.DriverOpts = types.Options{"encrypted": "true"}
		}
	}
	key := w.key("network ", n.Name)
	w.file.Networks[key] = declared
	return key
}

// firstUser returns the first stack of the move that is on a network.
func (w *writer) firstUser(n *network.Network) *Stack {
	joins := func(s *Service) bool {
		return slices.ContainsFunc(s.Spec.TaskTemplate.Networks, func(a swarm.NetworkAttachmentConfig) bool { return w.Networks[a.Target].ID == n.ID })
	}
	return w.move.Stacks[slices.IndexFunc(w.move.Stacks, func(s *Stack) bool { return slices.ContainsFunc(s.Services, joins) })]
}

// noteNetwork names the settings of a network that orch does not have.
func (w *writer) noteNetwork(n *network.Network) {
	pools := w.Pool
	if len(pools) == 0 { // some engines do not report the default
		pools = []netip.Prefix{netip.MustParsePrefix("10.0.0.0/8")}
	}
	for _, c := range n.IPAM.Config {
		if c.Subnet.IsValid() && !slices.ContainsFunc(pools, func(pool netip.Prefix) bool { return pool.Overlaps(c.Subnet) }) {
			w.note("the network %s loses its subnet %s: tasks get addresses from orch's pool", n.Name, c.Subnet)
		}
	}
	for _, option := range api.SortedKeys(n.Options) {
		if option != "encrypted" && !strings.HasSuffix(option, ".vxlanid_list") {
			w.note("the network %s loses its option %s", n.Name, option)
		}
	}
}

// secret declares a secret, and plans its copy.
func (w *writer) secret(id string) {
	at := slices.IndexFunc(w.Secrets, func(s swarm.Secret) bool { return s.ID == id })
	if at < 0 {
		w.refuse("the Swarm has no secret with the ID %s", id)
		return
	}
	spec := &w.Secrets[at].Spec
	if spec.Driver != nil || spec.Templating != nil {
		w.refuse("the secret %s has a driver or is a template, and orch has neither: replace it by a plain secret", spec.Name)
	}
	w.file.Secrets[spec.Name] = types.SecretConfig{External: true}
	w.copy(id, api.FileSpec{Class: api.ClassSecret, Name: spec.Name, Labels: spec.Labels})
}

// config declares a config, and plans its copy.
func (w *writer) config(id string) {
	at := slices.IndexFunc(w.Configs, func(c swarm.Config) bool { return c.ID == id })
	if at < 0 {
		w.refuse("the Swarm has no config with the ID %s", id)
		return
	}
	spec := &w.Configs[at].Spec
	if spec.Templating != nil {
		w.refuse("the config %s is a template, and orch has none: replace it by a plain config", spec.Name)
	}
	w.file.Configs[spec.Name] = types.ConfigObjConfig{External: true}
	w.copy(id, api.FileSpec{Class: api.ClassConfig, Name: spec.Name, Labels: spec.Labels, Data: spec.Data})
}

// copy plans the copy of a secret or config, unless orch has it. The content in Swarm never changes.
func (w *writer) copy(id string, spec api.FileSpec) {
	for _, there := range w.Orch.Files {
		if there.Class == spec.Class && there.Name == spec.Name {
			if there.Labels[LabelCopyOf] != id {
				w.refuse("orch has another %s %s already: remove it with `orch %[1]s rm %[2]s`", spec.Class, shell.Word(spec.Name))
			}
			return
		}
	}
	labels := map[string]string{}
	maps.Copy(labels, ownLabels(spec.Labels))
	if stack := spec.Labels[labelStack]; stack != "" {
		labels[change.LabelFormerStack] = orchName(stack)
	}
	labels[LabelCopyOf], spec.Labels = id, labels
	if err := spec.Validate(); err != nil {
		w.refuse("%v", err)
	}
	if !slices.ContainsFunc(w.move.Files, func(f File) bool { return f.SwarmID == id }) {
		w.move.Files = append(w.move.Files, File{SwarmID: id, Spec: spec})
	}
}
