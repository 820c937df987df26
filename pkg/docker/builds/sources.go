package builds

import (
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/input"
)

// Sources are the images that a build may read. They err on the side of too many: variables may form an image's
// registry and tag, so only the last part of its name counts.
type Sources struct {
	// IsIncomplete is set if only the engine gets the Dockerfile.
	IsIncomplete bool

	words []string
}

var (
	// namesImage matches the parts of a Dockerfile that can name an image.
	namesImage = regexp.MustCompile(`(?im)^\s*(?:FROM|ARG)\s(?:.*\\\s*\n)*.*|\bfrom=\S+`)
	word       = regexp.MustCompile(`\w[\w.-]*`)
)

// SourcesOf reads the sources from a build's Dockerfile, arguments, contexts and caches.
func SourcesOf(b *api.ImageBuild) Sources {
	dockerfile := dockerfileText(b)
	texts := slices.Concat(namesImage.FindAllString(dockerfile, -1), b.CacheFrom, slices.Collect(maps.Values(b.Contexts)))
	for _, value := range b.Args {
		if value != nil {
			texts = append(texts, *value)
		}
	}
	return Sources{IsIncomplete: dockerfile == "", words: word.FindAllString(strings.Join(texts, " "), -1)}
}

// Has reports whether the build may read an image with one of these names.
func (s Sources) Has(names []string) bool {
	return slices.ContainsFunc(names, func(name string) bool {
		last, _, _ := strings.Cut(path.Base(name), ":")
		return slices.Contains(s.words, last)
	})
}

// dockerfileText returns a build's Dockerfile, or "" if this machine cannot read it.
func dockerfileText(b *api.ImageBuild) string {
	if b.Inline != "" || remoteContext(b.Context) {
		return b.Inline
	}
	text, _ := input.ReadFile(dockerfilePath(b), input.MaxText)
	return string(text)
}
