// Package manual names the pages of orch's manual in messages.
//
// A message may be stored, or read on another machine. So this package never names an installed file. The command line
// does that when it prints the message: see Rewrite.
package manual

import (
	"cmp"
	"regexp"
	"strings"
)

// Repository is the URL of the repository on GitHub that has published this program. The workflow release sets it
// through the linker. It is empty in all other builds.
var Repository string

// DefaultRepository stands in for Repository in fields that must be URLs. It may not exist.
const DefaultRepository = "https://github.com/orch-dev/orch"

const (
	// filesPath leads from a repository's URL to its files.
	filesPath = "/blob/main/"
	// inSource follows the path of a page in a program that is not published.
	inSource = " in orch's source"
	// installedPattern matches the directories in which the packages and install.sh put the manual.
	installedPattern = `\B/usr(?:/local)?/share/doc/orch/`
	// pagePattern matches a Page.
	pagePattern = `(docs/[\w/-]+\.md(?:#[\w-]+)?)`
)

// Page is the path of a page from the root of the source. A "#" and the ID of a section may follow.
type Page string

// File returns the path of the page, without the section.
func (p Page) File() string {
	file, _, _ := strings.Cut(string(p), "#")
	return file
}

// URL returns the value for a field that must be a URL. Messages use String.
func (p Page) URL() string {
	return cmp.Or(Repository, DefaultRepository) + filesPath + string(p)
}

// String names the page for a reader on any machine: by a link if the program is published, or else by its place in the source.
func (p Page) String() string {
	if Repository == "" {
		return string(p) + inSource
	}
	return p.URL()
}

// Rewrite replaces each page in a text with the result of name. It finds the results of String and of URL, the
// links to DefaultRepository that older versions write, and the installed files that a command names on a node over ssh.
func Rewrite(text string, name func(Page) string) string {
	if !strings.Contains(text, "docs/") {
		return text
	}
	repositories := regexp.QuoteMeta(DefaultRepository)
	if Repository != "" {
		repositories += "|" + regexp.QuoteMeta(Repository)
	}
	root := "(?:(?:" + repositories + ")" + filesPath + "|" + installedPattern + ")"
	mention := regexp.MustCompile(root + pagePattern + "|" + pagePattern + inSource)
	return mention.ReplaceAllStringFunc(text, func(found string) string {
		match := mention.FindStringSubmatch(found)
		return name(Page(cmp.Or(match[1], match[2])))
	})
}
