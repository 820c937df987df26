package building

import (
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/orch-dev/orch/cmd/orch/internal/lists"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/docker/builds"
)

// job is one build, for all services that ask for an equal one.
type job struct {
	build     api.ImageBuild // its tags have the names of the further services' images
	engine    *engine
	isForeign bool // the engine's machine has another platform
	services  []string
	images    []string // the names of the services' images
	after     []*job   // must end first

	// These are set when done is closed.
	done chan struct{}
	id   string
	took time.Duration
	log  string // empty if it was shown during the build
	err  error
}

// names returns all names that the image gets.
func (j *job) names() []string { return append([]string{j.build.Name}, j.build.Tags...) }

// title names the job in lines of output.
func (j *job) title() string { return strings.Join(j.images, ", ") }

// merge adds a job to a list, or gives its services and names to an equal job.
func merge(jobs []*job, next *job) []*job {
	at := slices.IndexFunc(jobs, next.equals)
	if at < 0 {
		return append(jobs, next)
	}
	j := jobs[at]
	j.services = append(j.services, next.services...)
	j.images = append(j.images, lists.Without(next.images, j.images)...)
	j.build.Tags = slices.Concat(j.build.Tags, lists.Without(next.names(), j.names()))
	return jobs
}

// equals reports whether two jobs differ only in their names.
func (j *job) equals(other *job) bool {
	a, b := j.build, other.build
	a.Name, a.Tags = b.Name, b.Tags
	return j.engine == other.engine && reflect.DeepEqual(a, b)
}

// inOrder sets job.after, and returns the jobs with each base before the builds that use it. A cycle is cut.
func inOrder(jobs []*job) (sorted []*job) {
	sources := make(map[*job]builds.Sources)
	var add func(j *job)
	add = func(j *job) {
		if _, isSeen := sources[j]; isSeen {
			return
		}
		sources[j] = builds.SourcesOf(&j.build)
		for _, base := range jobs {
			if sources[j].Has(base.names()) {
				add(base)
			}
		}
		for _, earlier := range sorted {
			sharesName := slices.ContainsFunc(j.names(), func(name string) bool { return slices.Contains(earlier.names(), name) })
			if sharesName || sources[j].IsIncomplete || sources[j].Has(earlier.names()) {
				j.after = append(j.after, earlier)
			}
		}
		sorted = append(sorted, j)
	}
	for _, j := range jobs {
		add(j)
	}
	return sorted
}
