package netdev

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"

	"github.com/google/nftables"
)

// anyTaskDevice is the wildcard of iptables and firewalld for the tasks' devices.
const anyTaskDevice = devicePrefix + "+"

const legacyMark = " -m comment --comment " + ruleMark + " -j ACCEPT"

// lockSeconds limits the wait for iptables-legacy's lock, which another program may hold forever.
const lockSeconds = "5"

// legacyFilter is a filter of iptables-legacy, as it was when it was found. Only its programs can change it.
type legacyFilter struct {
	side
	program string
	policy  string // of FORWARD
	chains  map[string][]filterRule
}

// legacyPrograms has the program of each address family, and the file in /proc/net that lists its tables.
var legacyPrograms = map[nftables.TableFamily]struct{ program, tables string }{
	nftables.TableFamilyIPv4: {"iptables-legacy", "ip_tables_names"},
	nftables.TableFamilyIPv6: {"ip6tables-legacy", "ip6_tables_names"},
}

// legacyNoise matches what changes in a saved table although its rules stay: dates, and the counters of chains.
var legacyNoise = regexp.MustCompile(`(?m)^#.*\n| \[\d+:\d+\]$`)

// saveLegacy returns the text of a filter table; "" if the table does not exist or cannot be read. It takes no lock,
// because a script that calls iptables without --wait would fail meanwhile.
func saveLegacy(family nftables.TableFamily) string {
	legacy := legacyPrograms[family]
	// Check first whether the table exists, because the program would create it.
	names, err := os.ReadFile("/proc/thread-self/net/" + legacy.tables)
	if err != nil || !slices.Contains(strings.Fields(string(names)), iptablesFilter) {
		return ""
	}
	out, err := exec.Command(legacy.program+"-save", "-t", iptablesFilter).Output()
	if err != nil {
		return ""
	}
	return legacyNoise.ReplaceAllString(string(out), "")
}

// legacyRules returns a text that changes with the filter tables. The kernel reports no changes of iptables-legacy.
func legacyRules() string {
	return saveLegacy(nftables.TableFamilyIPv4) + saveLegacy(nftables.TableFamilyIPv6)
}

// findLegacyFilter returns nil if the table does not exist, or cannot be read.
func findLegacyFilter(s side) *legacyFilter {
	f := &legacyFilter{side: s, program: legacyPrograms[s.family].program, chains: make(map[string][]filterRule)}
	for line := range strings.Lines(saveLegacy(s.family)) {
		first, rest, _ := strings.Cut(strings.TrimSpace(line), " ")
		if chain, declares := strings.CutPrefix(first, ":"); declares {
			f.chains[chain] = []filterRule{}
			if chain == iptablesForward {
				f.policy = rest
			}
		} else if first == "-A" {
			chain, text, _ := strings.Cut(rest, " ")
			f.chains[chain] = append(f.chains[chain], f.read(text))
		}
	}
	if f.chains[iptablesForward] == nil {
		return nil
	}
	return f
}

func (f *legacyFilter) dropsByDefault() bool { return f.policy == "DROP" }

var (
	legacyComment = regexp.MustCompile(`-m comment --comment ("(\\.|[^"\\])*"|\S+) ?`)
	legacyTarget  = regexp.MustCompile(`(?:^| )-[jg] (\S+)`)
)

func (f *legacyFilter) read(text string) filterRule {
	r := filterRule{text: text}
	switch {
	case text == f.text(acceptTasks):
		r.own = acceptTasks
	case text == f.text(acceptReplies):
		r.own = acceptReplies
	case strings.HasSuffix(text, legacyMark):
		r.own = outdated
	}
	plain := legacyComment.ReplaceAllString(text, "")
	if at := legacyTarget.FindStringSubmatchIndex(plain); at != nil {
		r.target, r.always = plain[at[2]:at[3]], at[0] == 0
	}
	return r
}

// text returns a rule of ours as the program prints it.
func (f *legacyFilter) text(own ownRule) string {
	if own == acceptReplies {
		return fmt.Sprintf("-d %s -o %s%s", f.pool, anyTaskDevice, legacyMark)
	}
	return fmt.Sprintf("-s %s -i %s%s", f.pool, anyTaskDevice, legacyMark)
}

func (f *legacyFilter) rules(chain string) ([]filterRule, error) { return f.chains[chain], nil }

// place is one transaction. It deletes rules by their text, because the number of a rule may be another rule's by now.
func (f *legacyFilter) place(chain string, have []filterRule, at int, want ...ownRule) error {
	var commands []string
	number := 1
	for i, r := range have {
		if r.ours() {
			commands = append(commands, fmt.Sprintf("-D %s %s\n", chain, r.text))
		} else if i < at {
			number++
		}
	}
	for i, own := range want {
		commands = append(commands, fmt.Sprintf("-I %s %d %s\n", chain, number+i, f.text(own)))
	}
	restore := exec.Command(f.program+"-restore", "-w", lockSeconds, "--noflush")
	restore.Stdin = strings.NewReader("*filter\n" + strings.Join(commands, "") + "COMMIT\n")
	if out, err := restore.CombinedOutput(); err != nil {
		return fmt.Errorf("change %s with %s-restore: %w: %s", chain, f.program, err, bytes.TrimSpace(out))
	}
	return nil
}
