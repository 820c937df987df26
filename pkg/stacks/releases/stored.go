package releases

import (
	"bytes"
	"cmp"
	"compress/gzip"
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/shell"
	"github.com/orch-dev/orch/pkg/plan/change"
	"github.com/orch-dev/orch/pkg/plan/find"
)

// A release is one api.File of the class api.ClassRelease. Its data are two compressed JSON values: the api.Release,
// then the content. Its labels have all that the leader reads in each step. File.Stack is empty, because the leader
// removes the unused files of a stack.
const (
	labelStack   = "stack"
	labelNumber  = "number"
	labelOutcome = "outcome"
	labelWhy     = "why"
	labelFiles   = "files"  // IDs of the stack's secrets and configs in the release, separated by spaces
	labelUndone  = "undone" // of a rollback: the numbers of the releases with a version that it has left, likewise

	labelDeploy   = "deploy"   // set for a deploy or rollback of the whole stack
	labelChanged  = "changed"  // the names of the services that the release has changed, separated by spaces
	labelUnproven = "unproven" // likewise, other services whose version had not worked yet
	labelUntried  = "untried"  // of an incomplete release: the changed services that have had no running task, likewise
	labelSkipped  = "skipped"  // set for api.Release.Skipped
	labelDoubt    = "doubt"    // of a release that the next one has found in progress: why it will be skipped
	labelOutput   = "output"   // of a failed atomic release: the output of the task, which the return removes

	labelNotReturned = "not-returned" // why a failed atomic release stays
	labelOutage      = "outage"       // with labelNotReturned: it stays only until it has a failure that no outage explains
)

// content is what a rollback restores.
type content struct {
	Services []api.ServiceSpec `json:"services"` // by name, without credentials
	Networks []api.NetworkSpec `json:"networks,omitempty"`
	Files    []version         `json:"files,omitempty"`
}

// version names a version of a secret or config. It has no data.
type version struct {
	api.FileSpec
	ID api.FileID `json:"id"`
}

// stored is a release in the state.
type stored struct{ *api.File }

// store returns a new release of the stack as it is in snap. changed has the names of the services that the release
// creates or changes.
func (e *encoder) store(snap *api.Snapshot, r *api.Release, changed map[string]bool) (stored, error) {
	e.load(snap)
	c := usedBy(snap, e.stack, e.services)
	data, err := e.encode(r, c, changed)
	if err != nil {
		return stored{}, fmt.Errorf("encode release %d of stack %s: %w", r.Number, r.Stack, err)
	}
	var own []string
	for _, f := range c.Files {
		if !f.External {
			own = append(own, string(f.ID))
		}
	}
	name := r.Stack + "/" + strconv.Itoa(r.Number)
	labels := map[string]string{labelStack: r.Stack, labelNumber: strconv.Itoa(r.Number), labelFiles: strings.Join(own, " ")}
	setFlag(labels, api.LabelAtomic, r.Atomic)
	setFlag(labels, api.LabelRollback, r.RollbackTo != 0)
	if r.ReturnsFrom != 0 {
		labels[api.LabelReturnsFrom] = strconv.Itoa(r.ReturnsFrom)
	}
	return stored{&api.File{
		ID: idOf(r.Stack, r.Number), Class: api.ClassRelease, Name: name, Data: data, CreatedAt: r.At, UpdatedAt: r.At, Labels: labels,
	}}.with(verdict{outcome: api.ReleaseRunning}), nil
}

func idOf(stack string, number int) api.FileID {
	return api.FileID("release/" + stack + "/" + strconv.Itoa(number))
}

func (s stored) number() int {
	n, _ := strconv.Atoi(s.Labels[labelNumber])
	return n
}

func (s stored) outcome() api.ReleaseOutcome { return api.ReleaseOutcome(s.Labels[labelOutcome]) }

// isAtomic reports whether the leader returns the stack to the release before if this one fails.
func (s stored) isAtomic() bool { return s.Labels[api.LabelAtomic] != "" }

// returnsFrom returns the number of the failed atomic release that the leader has undone with this one; otherwise 0.
func (s stored) returnsFrom() int {
	n, _ := strconv.Atoi(s.Labels[api.LabelReturnsFrom])
	return n
}

// notReturned says why the leader has left a failed atomic release in place; "" if it has not decided so.
func (s stored) notReturned() string { return s.Labels[labelNotReturned] }

// with returns the release with another outcome.
func (s stored) with(v verdict) stored {
	next := *s.File
	next.Labels = maps.Clone(s.Labels)
	next.Labels[labelOutcome], next.Labels[labelWhy] = string(v.outcome), v.why
	setLabel(next.Labels, labelOutput, v.output)
	setLabel(next.Labels, labelUntried, v.untried)
	setFlag(next.Labels, labelSkipped, v.isSkipped)
	if !(stored{&next}).hasFailed() {
		delete(next.Labels, labelNotReturned)
	}
	return stored{&next}
}

// labelled returns the release with another value of a label.
func (s stored) labelled(label, value string) stored {
	next := *s.File
	next.Labels = maps.Clone(s.Labels)
	next.Labels[label] = value
	return stored{&next}
}

// setLabel deletes a label without a value.
func setLabel(labels map[string]string, name, value string) {
	if value == "" {
		delete(labels, name)
		return
	}
	labels[name] = value
}

func setFlag(labels map[string]string, name string, isSet bool) {
	delete(labels, name)
	if isSet {
		labels[name] = "true"
	}
}

// read decodes the release, and its content unless c is nil.
func (s stored) read(c *content) (api.Release, error) { return readAs(s, c) }

// readAs is read for the whole content or a part of it.
func readAs[C content | brief | encodedServices](s stored, c *C) (r api.Release, _ error) {
	zip, err := gzip.NewReader(bytes.NewReader(s.Data))
	if err == nil {
		values := json.NewDecoder(zip)
		if err = values.Decode(&r); err == nil && c != nil {
			err = values.Decode(c)
		}
	}
	if err != nil {
		return r, fmt.Errorf("read release %s: %w", s.Name, err)
	}
	r.Outcome, r.Why = s.outcome(), s.Labels[labelWhy]
	r.Skipped = s.Labels[labelSkipped] != ""
	r.Atomic = s.isAtomic()
	r.ReturnsFrom = s.returnsFrom()
	r.NotReturned = s.notReturned()
	return r, nil
}

// sameAs reports whether two releases have the same content, whichever command has deployed them.
func (s stored) sameAs(snap *api.Snapshot, other stored) bool {
	var a, b content
	_, errA := s.read(&a)
	_, errB := other.read(&b)
	a.unify(&b, snap)
	a.dropTraces()
	b.dropTraces()
	return errA == nil && errB == nil && reflect.DeepEqual(a, b)
}

// dropTraces removes what `orch deploy` and `docker stack deploy` write differently for one file.
func (c *content) dropTraces() {
	for i := range c.Services {
		spec := &c.Services[i]
		spec.Labels, spec.Rollback = change.OwnLabels(spec.Labels), api.UpdateConfig{}
	}
	for i := range c.Files {
		c.Files[i].Labels = change.OwnLabels(c.Files[i].Labels)
	}
}

// history has releases, oldest first.
type history []stored

// histories returns the releases by stack.
func histories(snap *api.Snapshot) map[string]history {
	all := make(map[string]history)
	for _, f := range snap.Files {
		if isRelease(f) {
			all[f.Labels[labelStack]] = append(all[f.Labels[labelStack]], stored{f})
		}
	}
	for _, h := range all {
		h.sort()
	}
	return all
}

// historyIn returns the releases of one stack.
func historyIn(snap *api.Snapshot, stack string) (h history) {
	prefix := stack + "/"
	for _, f := range snap.Files {
		if strings.HasPrefix(f.Name, prefix) && isRelease(f) {
			h = append(h, stored{f})
		}
	}
	h.sort()
	return h
}

// isRelease is false for the copies of secrets and configs, which have the same class.
func isRelease(f *api.File) bool { return f.Class == api.ClassRelease && f.Labels[labelNumber] != "" }

func (h history) sort() {
	slices.SortFunc(h, func(a, b stored) int { return cmp.Compare(a.number(), b.number()) })
}

// historyOf returns the releases of a stack that a user names. There is at least one.
func historyOf(snap *api.Snapshot, stack string) (history, error) {
	if err := checkStack(snap, stack); err != nil {
		return nil, err
	}
	h := historyIn(snap, stack)
	if len(h) == 0 {
		return nil, api.Errorf(api.CodeNotFound, "stack %s has no releases: an older version of orch has deployed it. Its history begins with its next change", stack)
	}
	return h, nil
}

func checkStack(snap *api.Snapshot, stack string) error {
	if stack == "" || !find.HasServices(snap, stack) {
		return find.NoStack(stack)
	}
	return nil
}

func (h history) last() stored { return h[len(h)-1] }

// index returns the place of a release that a user names.
func (h history) index(number int) (int, error) {
	at := slices.IndexFunc(h, func(s stored) bool { return s.number() == number })
	if at < 0 {
		return 0, api.Errorf(api.CodeNotFound, "stack %[1]s has no release %[2]d: it has the releases %[3]d to %[4]d (see `orch stack history %[1]s`)",
			shell.Word(h[0].Labels[labelStack]), number, h[0].number(), h.last().number())
	}
	return at, nil
}

func (h history) releases() ([]api.Release, error) {
	list := make([]api.Release, len(h))
	for i, s := range h {
		var err error
		if list[i], err = s.read(nil); err != nil {
			return nil, err
		}
	}
	return list, nil
}

func (h history) removal() (changes []api.Change) {
	for _, s := range h {
		changes = append(changes, api.DeleteFile(s.File))
	}
	return changes
}
