package compose

import (
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"
)

// Compose ignores unknown keys that begin with x-. So a rule below a misspelled or misplaced x-orch would leave a
// port open, a service without its reach, or a volume without backups. Such a file is refused.

// ruleHomes has the keys that restrict traffic or protect data, and says where each belongs.
var ruleHomes = map[string]string{
	"allow": "write x-orch: {allow: [...]} in a port of the long form, or allow in a route of the service's x-orch",
	"reach": "write x-orch: {reach: [...]} directly under the service",
	"via":   "write via in a route of the service's x-orch",
	"auth":  "write auth in a route of the service's x-orch",

	"backup":    misplacedBackup + "; bind mounts and anonymous volumes cannot be backed up",
	"copies":    misplacedCopies + "; bind mounts and anonymous volumes cannot be mirrored",
	"cluster":   misplacedCluster,
	"singleton": "write x-orch: {singleton: true} directly under the service",
}

// strayRule refuses a key that orch does not read, if it or a key below it was meant to hold a rule. pattern is that
// of the key's parent. It reports whether it has refused a key.
func (s *scan) strayRule(key, value *yaml.Node, at, pattern string) bool {
	inService := strings.HasPrefix(pattern, "services.") || strings.HasPrefix(pattern, "jobs.")
	if pattern == "x-orch" { // of the whole file, where unknown keys get only a warning
		return value.Anchor == "" && s.refuseRule(key, at, ruleAt(key, value, map[*yaml.Node]bool{}))
	}
	name := strings.ToLower(key.Value)
	switch {
	case resemblesExtension(name) && (inService || value.Anchor == ""):
		return s.refuseRule(key, at, ruleBelow(value, map[*yaml.Node]bool{}))
	case !inService || value.Anchor != "": // a template for other places
		return false
	case strings.HasPrefix(name, "x-orch"): // as in x-orch.allow or x-orch-rules
		if rule := strings.TrimLeft(name[len("x-orch"):], "-_.:"); ruleHomes[rule] != "" {
			return s.refuseRule(key, at, rule)
		}
		return s.refuseRule(key, at, ruleBelow(value, map[*yaml.Node]bool{}))
	}
	return s.strayRuleBelow(value, at, pattern)
}

// strayRuleBelow calls strayRule for the keys in a value that the scan does not enter.
func (s *scan) strayRuleBelow(n *yaml.Node, at, pattern string) (refused bool) {
	for i, child := range n.Content {
		switch {
		case n.Kind == yaml.SequenceNode:
			refused = s.strayRuleBelow(child, at, pattern) || refused
		case i%2 == 0:
			refused = s.strayRule(child, n.Content[i+1], below1(at, child.Value), pattern) || refused
		}
	}
	return refused
}

// refuseRule does nothing if rule is empty.
func (s *scan) refuseRule(key *yaml.Node, at, rule string) bool {
	if rule != "" {
		s.fail(key, at, "orch does not read this key here, so "+rule+" would not apply", ruleHomes[rule])
	}
	return rule != ""
}

// resemblesExtension reports whether a name in lower case is x-orch, perhaps with a slip of the pen.
func resemblesExtension(name string) bool {
	rest := strings.TrimLeft(strings.TrimPrefix(name, "x"), "-_. ")
	if slices.Contains([]string{"arch", "torch", "oci", "org", "orm", "os"}, rest) { // words of their own
		return false
	}
	slips := 1
	if strings.HasPrefix(rest, "o") {
		slips = 2
	}
	return editDistance(rest, "orch") <= slips || strings.HasPrefix(rest, "orchestra")
}

// ruleAt returns the key if it is one of ruleHomes, or else the first such key in its value.
func ruleAt(key, value *yaml.Node, seen map[*yaml.Node]bool) string {
	if name := strings.ToLower(key.Value); ruleHomes[name] != "" {
		return name
	}
	return ruleBelow(value, seen)
}

// ruleBelow returns the first key of ruleHomes in a value, at any depth; "" if there is none.
func ruleBelow(n *yaml.Node, seen map[*yaml.Node]bool) (rule string) {
	if n = anchored(n); seen[n] {
		return ""
	}
	seen[n] = true
	for i := 0; i < len(n.Content) && rule == ""; i++ {
		if n.Kind == yaml.MappingNode {
			rule = ruleAt(n.Content[i], n.Content[i+1], seen)
			i++
		} else {
			rule = ruleBelow(n.Content[i], seen)
		}
	}
	return rule
}
