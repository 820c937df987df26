package ruleset

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// nftObject is a table, chain, set or rule in the format of libnftables-json(5).
type nftObject struct {
	Family, Table, Chain, Name string
	Handle                     json.Number
	Type                       any // of a chain, a text
	Hook, Policy               string
	Elem                       []any
	Expr                       []map[string]any
}

var nftHooks = map[string]hook{"ingress": prerouting, "prerouting": prerouting, "input": input, "forward": forward}

// nftTable is a table while it is read.
type nftTable struct {
	*table
	sets map[string][]any
}

// AddNFT adds the tables in the output of `nft -j list ruleset`, except orch's own and those of AddIPTables, which
// comes first. listing is the output of `nft -a -s -t list ruleset`, and has the rules' texts.
func (s *Ruleset) AddNFT(asJSON []byte, listing string) error {
	var all struct{ Nftables []map[string]nftObject }
	decoder := json.NewDecoder(bytes.NewReader(asJSON))
	decoder.UseNumber()
	if err := decoder.Decode(&all); err != nil {
		return fmt.Errorf("read the JSON of nft: %w", err)
	}
	tables, texts := make(map[string]nftTable), ruleTexts(listing)
	for _, kind := range []string{"table", "set", "chain", "rule"} { // each may refer to the earlier ones
		for _, objects := range all.Nftables {
			o, found := objects[kind]
			name := o.Family + " " + cmp.Or(o.Table, o.Name)
			t, known := tables[name]
			switch {
			case !found:
			case kind == "table":
				tables[name] = s.addNFTTable(o)
			case !known:
			case kind == "set":
				t.sets[o.Name] = o.Elem
			case kind == "chain":
				t.chains = append(t.chains, s.nftChain(t.table, o))
			case t.chain(o.Chain) != nil:
				c, text := t.chain(o.Chain), cmp.Or(texts[name+" "+o.Handle.String()], "handle "+o.Handle.String())
				c.rules = append(c.rules, t.parseRule(o.Expr, fmt.Sprintf("nft rule %s %s %s", name, o.Chain, text))...)
			}
		}
	}
	return nil
}

func (s *Ruleset) addNFTTable(o nftObject) nftTable {
	both := o.Family == "inet" || o.Family == "netdev"
	t := &table{name: o.Name, ipv4: both || o.Family == "ip", ipv6: both || o.Family == "ip6"}
	if o.Name != "orch" && o.Name != "orch-test" {
		s.tables = append(s.tables, t)
	}
	return nftTable{t, make(map[string][]any)}
}

// nftChain gives no hook to a chain that iptables has shown, because nft cannot print all of its matches.
func (s *Ruleset) nftChain(t *table, o nftObject) *chain {
	c := &chain{name: o.Name}
	shown := slices.ContainsFunc(s.tables, func(other *table) bool {
		sameTable := other.name == t.name && other.ipv4 == t.ipv4 && other.ipv6 == t.ipv6
		return other.iptables && sameTable && other.chain(o.Name) != nil
	})
	if !shown && o.Type == "filter" {
		c.hook = nftHooks[o.Hook]
	}
	if o.Policy == "drop" {
		c.policy = fmt.Sprintf("nft chain %s %s %s { policy drop }", o.Family, o.Table, o.Name)
	}
	return c
}

var withHandle = regexp.MustCompile(`^\s*(.*) # handle (\d+)$`)

// ruleTexts returns the lines of a listing by family, table and handle.
func ruleTexts(listing string) map[string]string {
	texts, table := make(map[string]string), ""
	for line := range strings.SplitSeq(listing, "\n") {
		if words := strings.Fields(line); strings.HasPrefix(line, "table ") && len(words) > 2 {
			table = words[1] + " " + words[2]
		} else if m := withHandle.FindStringSubmatch(line); m != nil {
			texts[table+" "+m[2]] = m[1]
		}
	}
	return texts
}

// parseRule returns one rule, or one for each element of a verdict map.
func (t nftTable) parseRule(statements []map[string]any, text string) []*rule {
	r := &rule{text: text}
	for _, statement := range statements {
		for kind, value := range statement {
			switch kind {
			case "match":
				r.conditions = append(r.conditions, t.parseMatch(field(value, "op"), field(value, "left"), field(value, "right"))...)
			case "vmap":
				return t.expand(r, field(value, "key"), field(field(value, "data"), "set"))
			case "limit":
				if field(value, "inv") == true { // a first packet is within a limit
					r.conditions = append(r.conditions, condition{})
				}
			case "counter", "log":
			default:
				if !t.setVerdict(r, statement) {
					r.conditions = append(r.conditions, condition{})
				}
			}
		}
	}
	return []*rule{r}
}

var nftVerdicts = map[string]verdict{"accept": accept, "drop": refuse, "reject": refuse, "return": leave, "jump": jump, "goto": goTo}

func (t nftTable) setVerdict(r *rule, statement any) bool {
	kinds, _ := statement.(map[string]any)
	for kind, value := range kinds {
		v, target := nftVerdicts[kind], t.chain(fmt.Sprint(field(value, "target")))
		if v != goOn && (target != nil || v != jump && v != goTo) {
			r.verdict, r.target = v, target
			return true
		}
	}
	return false
}

func (t nftTable) expand(common *rule, key, elements any) (rules []*rule) {
	list, _ := elements.([]any)
	for _, element := range list {
		if pair, _ := element.([]any); len(pair) == 2 {
			r := &rule{text: common.text, conditions: slices.Concat(common.conditions, t.parseMatch("==", key, pair[0]))}
			t.setVerdict(r, pair[1])
			rules = append(rules, r)
		}
	}
	return rules
}

var nftSubjects = map[string]subject{
	"ip saddr": source, "ip6 saddr": source, "ip daddr": destination, "ip6 daddr": destination,
	"tcp dport": port, "udp dport": port, "th dport": port, "ct proto-dst": originalPort,
	"meta iif": inDevice, "meta iifname": inDevice, "meta oif": outDevice, "meta oifname": outDevice,
	"meta l4proto": protocol, "ip protocol": protocol, "ip6 nexthdr": protocol, "meta nfproto": family,
	"ct state": state, "ct status": state, "fib type": addressType,
}

// impliedBy has the conditions that come with a header's field.
var impliedBy = map[string]condition{
	"tcp": {subject: protocol, names: []string{"tcp"}}, "udp": {subject: protocol, names: []string{"udp"}},
	"ip": {subject: family, names: []string{"ipv4"}}, "ip6": {subject: family, names: []string{"ipv6"}},
}

func (t nftTable) parseMatch(op, left, right any) []condition {
	header, name := "", ""
	kinds, _ := left.(map[string]any)
	for kind, value := range kinds {
		header = cmp.Or(text(field(value, "protocol")), kind)
		name = text(field(value, "field")) + text(field(value, "key")) + text(field(value, "result"))
	}
	c := condition{subject: nftSubjects[header+" "+name]}
	set, isSet := strings.CutPrefix(text(right), "@")
	if isSet {
		right = t.sets[set]
	}
	if op != "==" && op != "!=" && op != "in" {
		c.subject = unknown
	}
	c = c.with(values(right))
	if c.negated = op == "!="; isSet {
		c.set = set
	}
	if implied, ok := impliedBy[header]; ok {
		return []condition{implied, c}
	}
	return []condition{c}
}

// values returns the elements of an expression in the form of condition.with.
func values(expression any) (list []string) {
	switch e := expression.(type) {
	case []any:
		for _, element := range e {
			list = append(list, values(element)...)
		}
		return list
	case map[string]any:
		switch {
		case e["prefix"] != nil:
			return []string{text(field(e["prefix"], "addr")) + "/" + text(field(e["prefix"], "len"))}
		case e["range"] != nil:
			return []string{strings.Join(values(e["range"]), "-")}
		case e["elem"] != nil: // with a timeout, a counter or a comment
			return values(field(e["elem"], "val"))
		}
		return values(e["set"])
	}
	return []string{text(expression)}
}

// field returns nil unless object is an object with this key.
func field(object any, key string) any {
	fields, _ := object.(map[string]any)
	return fields[key]
}

// text returns a string or a number, and "" for other values.
func text(value any) string {
	switch v := value.(type) {
	case string:
		return v
	case json.Number:
		return v.String()
	}
	return ""
}
