package blockdev

import "testing"

func TestTokens(t *testing.T) {
	first, second, other := Token{Count: 1, Random: 11}, Token{Count: 2, Random: 13}, Token{Count: 2, Random: 15}
	for name, c := range map[string]struct {
		primary, second Tokens
		match, behind   bool
	}{
		"new copies":               {},
		"at rest":                  {Tokens{Held: first}, Tokens{Held: first}, true, false},
		"an offer has not arrived": {Tokens{Held: first, Offered: second}, Tokens{Held: first}, true, false},
		"an offer has arrived":     {Tokens{Held: first, Offered: second}, Tokens{Held: second}, true, false},
		"another pair's token":     {Tokens{Held: second}, Tokens{Held: other}, false, false},
		"a snapshot of the second": {Tokens{Held: second}, Tokens{Held: first}, false, false},
		"a snapshot of the first":  {Tokens{Held: first}, Tokens{Held: second}, false, true},
		"both have given up":       {Tokens{Held: first}.givenUp(), Tokens{Held: first}.givenUp(), false, false},
		"lost marks tell no age":   {Tokens{}, Tokens{Held: second}, false, false},
	} {
		if c.primary.Match(c.second) != c.match || c.second.Match(c.primary) != c.match {
			t.Errorf("%s: want a match: %t", name, c.match)
		}
		if c.primary.Behind(c.second) != c.behind {
			t.Errorf("%s: want the primary behind: %t", name, c.behind)
		}
	}
}
