package ruleset

import (
	"regexp"
	"strconv"
	"strings"
)

// SaveScript is a shell script that prints the rules of all kinds of iptables, for AddIPTables. It creates no table.
const SaveScript = `(PATH=$PATH:/usr/sbin:/sbin status=0
for program in iptables ip6tables; do
	kinds=
	for kind in -nft -legacy; do ! command -v "$program$kind-save" >/dev/null || kinds="$kinds $kind"; done
	for kind in ${kinds:-""}; do
		! command -v "$program$kind-save" >/dev/null || { echo "` + programMark + `$program"; "$program$kind-save" || status=1; }
	done
done
exit $status)`

// programMark begins the line before the output of each program.
const programMark = "# program "

var iptablesHooks = map[string]hook{"PREROUTING": prerouting, "INPUT": input, "FORWARD": forward}

// AddIPTables adds the tables in the output of SaveScript. sets may be nil.
func (s *Ruleset) AddIPTables(saved string, sets Sets) {
	program := "iptables"
	var t *table
	for line := range strings.Lines(saved) {
		line = strings.TrimSpace(line)
		words := splitWords(line)
		switch {
		case strings.HasPrefix(line, programMark):
			program = strings.TrimPrefix(line, programMark)
		case strings.HasPrefix(line, "*"):
			t = &table{name: line[1:], iptables: true, ipv4: program == "iptables", ipv6: program != "iptables"}
			s.tables = append(s.tables, t)
		case t == nil || len(words) < 2:
		case strings.HasPrefix(line, ":"):
			c := &chain{name: words[0][1:], hook: iptablesHooks[words[0][1:]]}
			if words[1] == "DROP" {
				c.policy = t.command(program) + " -P " + c.name + " DROP"
			}
			t.chains = append(t.chains, c)
		case words[0] == "-A":
			if c := t.chain(words[1]); c != nil {
				r := t.parseRule(words[2:], sets)
				r.text = t.command(program) + " " + line
				c.rules = append(c.rules, r)
			}
		}
	}
	for _, t := range s.tables {
		if c := t.chain(userChain); c != nil {
			cutLoops(c, make(map[*chain]bool))
		}
	}
}

// cutLoops disables the jumps that lead back. The kernel allows them while no base chain calls the admin's chain.
// open is true for the chains on the way to c, and false for those that are done.
func cutLoops(c *chain, open map[*chain]bool) {
	open[c] = true
	for _, r := range c.rules {
		if isOpen, seen := open[r.target]; isOpen {
			r.verdict, r.target = goOn, nil
		} else if r.target != nil && !seen {
			cutLoops(r.target, open)
		}
	}
	open[c] = false
}

func (t *table) command(program string) string {
	if t.name == "filter" {
		return program
	}
	return program + " -t " + t.name
}

var word = regexp.MustCompile(`"(?:\\.|[^"\\])*"|\S+`)

// splitWords keeps the quotes of a word, so that no comment looks like an option.
func splitWords(line string) []string { return word.FindAllString(line, -1) }

var iptablesVerdicts = map[string]verdict{"ACCEPT": accept, "DROP": refuse, "REJECT": refuse, "RETURN": leave}

func (t *table) parseRule(words []string, sets Sets) *rule {
	r := &rule{}
	for negated := false; len(words) > 0; {
		option, end := words[0], 1
		for end < len(words) && words[end] != "!" && !strings.HasPrefix(words[end], "-") {
			end++
		}
		values := words[1:end]
		words = words[end:]
		switch first := strings.Join(values[:min(1, len(values))], ""); option {
		case "-j", "-g": // the options of the target follow
			r.verdict, r.target = iptablesVerdicts[first], t.chain(first)
			if r.target != nil {
				r.verdict = map[string]verdict{"-j": jump, "-g": goTo}[option]
			}
			r.ours = r.ours && r.verdict == accept
			return r
		case "--comment":
			r.ours = first == "orch"
		case "!", "-m", "--limit", "--limit-burst", "--ctdir": // a first packet is within a limit
		default:
			c := parseOption(option, values, sets)
			c.negated = negated
			r.conditions = append(r.conditions, c)
		}
		negated = option == "!"
	}
	return r
}

var iptablesSubjects = map[string]subject{
	"-s": source, "--src-range": source, "--ctorigsrc": source, "-d": destination, "--dst-range": destination, "--ctorigdst": destination,
	"-i": inDevice, "-o": outDevice, "-p": protocol, "--dport": port, "--dports": port, "--ports": port, "--ctorigdstport": originalPort,
	"--ctstate": state, "--state": state, "--dst-type": addressType,
}

// parseOption returns a condition with an unknown subject for what it does not understand.
func parseOption(option string, values []string, sets Sets) condition {
	switch {
	case option == "--tcp-flags" && len(values) == 2 && values[1] == "SYN" && strings.Contains(values[0], "SYN"):
		return condition{subject: state, names: []string{"new"}}
	case option == "--match-set" && len(values) == 2 && values[1] == "src":
		return setCondition(values[0], sets)
	case len(values) != 1:
		return condition{}
	}
	c := condition{subject: iptablesSubjects[option]}
	switch c.subject {
	case inDevice, outDevice:
		c.names = []string{strings.Replace(values[0], "+", "*", 1)}
		return c
	case port, originalPort:
		return c.with(strings.Split(strings.ReplaceAll(values[0], ":", "-"), ","))
	}
	return c.with(strings.Split(strings.ToLower(values[0]), ","))
}

func setCondition(name string, sets Sets) condition {
	if sets != nil {
		if members, ok := sets(name); ok {
			return condition{subject: source, set: name, addresses: addressesOf(members...)}
		}
	}
	return condition{set: name}
}

// with returns the condition with these values. Ranges have a dash. A value of another form makes the subject unknown.
func (c condition) with(values []string) condition {
	var spans []span
	for _, value := range values {
		ok := true
		switch c.subject {
		case source, destination:
			var s span
			s, ok = parseSpan(value)
			spans = append(spans, s)
		case port, originalPort:
			var r [2]uint16
			r, ok = parsePorts(value)
			c.ports = append(c.ports, r)
		default:
			c.names = append(c.names, value)
		}
		if !ok {
			return condition{}
		}
	}
	c.addresses = merged(spans)
	return c
}

func parsePorts(text string) ([2]uint16, bool) {
	from, to, isRange := strings.Cut(text, "-")
	if !isRange {
		to = from
	}
	first, errFirst := strconv.ParseUint(from, 10, 16)
	last, errLast := strconv.ParseUint(to, 10, 16)
	return [2]uint16{uint16(first), uint16(last)}, errFirst == nil && errLast == nil
}
