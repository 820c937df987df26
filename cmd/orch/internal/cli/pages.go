package cli

import (
	"os"
	"path/filepath"

	"github.com/orch-dev/orch/pkg/base/manual"
)

// WithLocalPages returns a text in which the pages of the manual are named by their files on this machine. A page
// that is not installed is named as manual.Page.String does. Use it only for text that is printed for a person.
func WithLocalPages(text string) string {
	return manual.Rewrite(text, func(page manual.Page) string {
		program, err := os.Executable()
		if err != nil {
			return page.String()
		}
		return localName(page, program)
	})
}

// localName looks only at the manual that came with the program, because another one may describe another version.
// It checks the page's own file: minimal systems drop /usr/share/doc when they install a package.
func localName(page manual.Page, program string) string {
	program, err := filepath.EvalSymlinks(program)
	if err != nil {
		return page.String()
	}
	archive := filepath.Dir(program)
	prefix := filepath.Dir(archive) // /usr or /usr/local
	for _, dir := range []string{archive, prefix} {
		root := filepath.Join(dir, "share", "doc", "orch")
		if _, err := os.Stat(filepath.Join(root, page.File())); err == nil {
			return filepath.Join(root, string(page))
		}
	}
	return page.String()
}
