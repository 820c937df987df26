package proxylabels

import (
	"errors"
	"regexp"
	"strconv"
	"strings"
)

// maxMatches limits the alternatives of a rule, whose number can grow exponentially.
const maxMatches = 1000

// parseRule parses a rule of Traefik, such as Host(`a.test`) && (Path(`/a`) || PathPrefix(`/b`)).
func parseRule(text string) ([]match, error) {
	p := &ruleParser{rest: text}
	matches, err := p.alternatives()
	if err == nil && p.peek() != "" {
		err = errSyntax
	}
	return matches, err
}

// hostInRule finds the host names in a rule that cannot be parsed.
var hostInRule = regexp.MustCompile("(?i)host(?:header)?\\s*\\(\\s*[`\"']([^`\"']+)|,\\s*`([^`/]+\\.[^`/]+)`")

// matchesOf returns matches that have at least the requests of a rule.
func matchesOf(rule string) []match {
	all, err := parseRule(rule)
	if err == nil {
		return all
	}
	all = nil
	for _, found := range hostInRule.FindAllStringSubmatch(rule, -1) {
		all = append(all, match{host: strings.ToLower(found[1] + found[2]), unknown: err.Error()})
	}
	if all == nil {
		return []match{{unknown: err.Error()}}
	}
	return all
}

var errSyntax = errors.New("the rule is not complete")

type ruleParser struct{ rest string }

// peek returns the rest without leading spaces.
func (p *ruleParser) peek() string {
	p.rest = strings.TrimLeft(p.rest, " \t\r\n")
	return p.rest
}

func (p *ruleParser) take(token string) bool {
	rest, found := strings.CutPrefix(p.peek(), token)
	p.rest = rest
	return found
}

func (p *ruleParser) alternatives() ([]match, error) {
	all, err := p.conditions()
	for err == nil && p.take("||") {
		var more []match
		more, err = p.conditions()
		all = append(all, more...)
	}
	return all, err
}

func (p *ruleParser) conditions() ([]match, error) {
	all, err := p.one()
	for err == nil && p.take("&&") {
		var more []match
		if more, err = p.one(); err == nil {
			all, err = both(all, more)
		}
	}
	return all, err
}

func (p *ruleParser) one() ([]match, error) {
	if p.take("(") {
		all, err := p.alternatives()
		if err == nil && !p.take(")") {
			err = errSyntax
		}
		return all, err
	}
	if p.take("!") {
		all, err := p.one()
		return []match{negated(all)}, err
	}
	name, _, found := strings.Cut(p.peek(), "(")
	if !found {
		return nil, errSyntax
	}
	p.rest = p.rest[len(name)+1:]
	values, err := p.values()
	if err != nil {
		return nil, err
	}
	return matcher(strings.TrimSpace(name), values), nil
}

// values parses quoted texts up to the closing parenthesis.
func (p *ruleParser) values() ([]string, error) {
	var values []string
	for !p.take(")") {
		if len(values) > 0 && !p.take(",") {
			return nil, errSyntax
		}
		rest := p.peek()
		quoted, err := strconv.QuotedPrefix(rest)
		if err != nil {
			return nil, errSyntax
		}
		value, _ := strconv.Unquote(quoted) // it is valid
		values = append(values, value)
		p.rest = rest[len(quoted):]
	}
	if len(values) == 0 {
		return nil, errSyntax
	}
	return values, nil
}

// both returns the requests that fit an alternative of each list.
func both(a, b []match) ([]match, error) {
	if len(a)*len(b) > maxMatches {
		return nil, errors.New("the rule has too many alternatives")
	}
	var all []match
	for _, x := range a {
		for _, y := range b {
			if m, ok := x.and(y); ok {
				all = append(all, m)
			}
		}
	}
	return all, nil
}
