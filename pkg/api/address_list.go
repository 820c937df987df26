package api

import (
	"regexp"
	"slices"
	"strings"
)

// ListKind is the name of the records that have the named lists of addresses.
const ListKind = "address-list"

// ListName names a list of addresses that an admin keeps. A rule refers to the list as list:NAME.
type ListName string

const listPrefix = "list:"

var listName = regexp.MustCompile(`^[a-z][a-z0-9_-]{0,62}$`)

// CutList returns the name in a reference such as list:office, and whether the text is a reference. It does not
// validate the name.
func CutList(text string) (ListName, bool) {
	name, found := strings.CutPrefix(text, listPrefix)
	return ListName(name), found
}

// Reference returns the text that CutList reads.
func (n ListName) Reference() string { return listPrefix + string(n) }

// Validate refuses a name that a rule could not refer to.
func (n ListName) Validate() error {
	if !listName.MatchString(string(n)) {
		return Errorf(CodeInvalid, "%q cannot name a list: begin with a lower-case letter, and use at most 63 such letters, digits, - and _", n)
	}
	if p := Protocol(n); p == ICMP || p == Lookup { // list:icmp means a service with the name list
		return Errorf(CodeInvalid, "%q cannot name a list, because x-orch.reach has another use for that word", n)
	}
	return nil
}

// Lists returns the lists that the sources refer to, sorted.
func (s Sources) Lists() (names []ListName) {
	for text := range strings.SplitSeq(string(s), ",") {
		if name, ok := CutList(text); ok {
			names = append(names, name)
		}
	}
	return names
}

// WithLists returns the sources with references to further lists. The references follow the ranges.
func (s Sources) WithLists(names ...ListName) Sources {
	var texts []string
	if ranges := SourcesOf(s.Ranges()); ranges != "" {
		texts = append(texts, string(ranges))
	}
	for _, name := range sortedLists(s.Lists(), names) {
		texts = append(texts, name.Reference())
	}
	return Sources(strings.Join(texts, ","))
}

// Valid reports whether SourcesOf and WithLists can have made the sources.
func (s Sources) Valid() bool {
	return s == s.WithLists() && !slices.ContainsFunc(s.Lists(), func(n ListName) bool { return n.Validate() != nil })
}

// List returns the name of the list that the target stands for.
func (t Target) List() (ListName, bool) { return CutList(t.Host) }

// Lists returns the lists that the spec's rules refer to, sorted.
func (s *ServiceSpec) Lists() []ListName {
	names := append(s.Exempt.Lists(), s.routeLists()...)
	for _, p := range s.Ports {
		names = append(names, p.Allow.Lists()...)
	}
	if s.Reach != nil {
		for _, t := range s.Reach.Targets {
			if name, ok := t.List(); ok {
				names = append(names, name)
			}
		}
	}
	return sortedLists(names)
}

func sortedLists(names ...[]ListName) []ListName {
	all := slices.Concat(names...)
	slices.Sort(all)
	return slices.Compact(all)
}
