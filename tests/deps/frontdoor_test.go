package deps

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// maxDoorFiles limits the files that name the front door outside its own packages.
const maxDoorFiles = 45

var (
	// doorPackages matches the front door's own packages, and the tests.
	doorPackages = regexp.MustCompile(`^(pkg/frontdoor/httpproxy|pkg/frontdoor/acme|pkg/compose/internal/proxylabels|pkg/frontdoor|tests)(/|$)`)
	// namesDoor matches the front door, its routes, its compose key, and the fields named HTTP. Comments count.
	namesDoor = regexp.MustCompile(`(?i:door|HTTPRoute|x-orch\.http)|\.HTTP\b`)
)

// A feature lives in its own packages, and the rest of the program knows little of it.
func TestFrontDoorStaysInItsPackages(t *testing.T) {
	var files []string
	for _, p := range packages(t) {
		if doorPackages.MatchString(p.name()) {
			continue
		}
		for _, name := range p.GoFiles {
			text, err := os.ReadFile(filepath.Join(p.Dir, name))
			if err != nil {
				t.Fatal(err)
			}
			if namesDoor.Match(text) {
				files = append(files, p.name()+"/"+name)
			}
		}
	}
	if len(files) > maxDoorFiles {
		t.Errorf("%d files outside the front door's packages name it, and the limit is %d: move its logic to pkg/frontdoor/httpproxy or pkg/frontdoor\n%s",
			len(files), maxDoorFiles, strings.Join(files, "\n"))
	}
}
