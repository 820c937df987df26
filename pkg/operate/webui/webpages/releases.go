package webpages

import (
	"cmp"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"time"

	"github.com/orch-dev/orch/pkg/api"
)

// imagesAge is how long the page trusts the nodes' answer about the images of releases.
const imagesAge = 20 * time.Second

// releaseRow is a release in a list.
type releaseRow struct {
	api.Release
	Link    string
	Health  health
	Current bool // its stack runs it
	Partly  bool // it is current, but some of its services were rolled back
}

var outcomeHealth = map[api.ReleaseOutcome]health{
	api.ReleaseRunning: busy, api.ReleaseSucceeded: good, api.ReleaseIncomplete: bad, api.ReleaseFailed: bad, api.ReleaseRolledBack: bad,
}

func newReleaseRow(r api.Release) *releaseRow {
	return &releaseRow{Release: r, Link: fmt.Sprintf("/releases/%s/%d", url.PathEscape(r.Stack), r.Number), Health: cmp.Or(outcomeHealth[r.Outcome], idle)}
}

// releases returns the releases of a stack, or of all stacks, newest first.
func (v *visit) releases(stack string) ([]*releaseRow, error) {
	list, err := ask(v, api.CallReleases, &api.ReleasesRequest{Stack: stack})
	if err != nil {
		return nil, err
	}
	var rows []*releaseRow
	hasCurrent := make(map[string]bool) // by stack
	for _, r := range slices.Backward(list.Releases) {
		row := newReleaseRow(r)
		if !hasCurrent[r.Stack] && !v.isUndone(&r) {
			hasCurrent[r.Stack] = true
			row.Current, row.Partly = true, r.Outcome == api.ReleaseRolledBack
		}
		rows = append(rows, row)
	}
	if stack == "" { // within a stack the numbers count, whatever the leaders' clocks said
		slices.SortStableFunc(rows, func(a, b *releaseRow) int { return b.At.Compare(a.At) })
	}
	return rows, nil
}

// isUndone reports whether all services that a release has changed were rolled back. The automatic rollback of a
// service adds no release, and leaves the other services as they are.
func (v *visit) isUndone(r *api.Release) bool {
	stays := func(image api.ReleaseImage) bool {
		s := find(v.Services, func(s *api.ServiceEntry) bool { return s.Spec.Name == image.Service })
		if !image.Changed || s == nil || s.Update.IsRollback() {
			return false
		}
		return s.Spec.Task.Image == image.Image && s.Spec.Task.Pin == image.Pin // a restart replaces the status of a rollback
	}
	return r.Outcome == api.ReleaseRolledBack && !slices.ContainsFunc(r.Images, stays)
}

// lastRelease returns the newest release of all stacks; nil if none is known.
func (v *visit) lastRelease() *releaseRow {
	list, _ := lately(v, api.CallReleases, &api.ReleasesRequest{}, refresh)
	if len(list.Releases) == 0 {
		return nil
	}
	return newReleaseRow(slices.MaxFunc(list.Releases, func(a, b api.Release) int { return a.At.Compare(b.At) }))
}

// checkImages marks the releases that cannot return, as soon as the nodes have answered.
func (v *visit) checkImages(stack string, rows []*releaseRow) {
	checked, _ := lately(v, api.CallReleases, &api.ReleasesRequest{Stack: stack, Check: true}, imagesAge)
	type key struct {
		stack string
		at    int64 // a stack that is deployed again repeats the numbers
	}
	reasons := make(map[key]string)
	for _, r := range checked.Releases {
		reasons[key{r.Stack, r.At.UnixNano()}] = r.CannotReturn
	}
	for _, row := range rows {
		row.CannotReturn = cmp.Or(row.CannotReturn, reasons[key{row.Stack, row.At.UnixNano()}])
	}
}

// releasesOf returns the latest releases that have changed a service.
func (v *visit) releasesOf(s *api.ServiceEntry) []*releaseRow {
	if s.Stack == "" {
		return nil
	}
	rows, _ := v.releases(s.Stack)
	rows = slices.DeleteFunc(rows, func(r *releaseRow) bool {
		return !slices.ContainsFunc(r.Images, func(i api.ReleaseImage) bool { return i.Changed && i.Service == s.Spec.Name })
	})
	return rows[:min(len(rows), ownReleases)]
}

// releasesView lists the releases of all stacks, or of one.
func releasesView(v *visit) (string, any, error) {
	stack := v.Get("stack")
	rows, err := v.releases(stack)
	if err == nil {
		v.checkImages(stack, rows)
	}
	return "Releases", newList(v.address, rows), err
}

// release returns the release that the address names, and all releases of its stack.
func (v *visit) release() (*releaseRow, []*releaseRow, error) {
	number, err := releaseNumber(v.number)
	if err != nil {
		return nil, nil, err
	}
	rows, err := v.releases(v.name)
	if err != nil {
		return nil, nil, err
	}
	at := slices.IndexFunc(rows, func(r *releaseRow) bool { return r.Number == number })
	if at < 0 {
		return nil, nil, api.Errorf(api.CodeNotFound, "stack %s has no release %d: the cluster keeps the last %d", v.name, number, api.MaxReleases)
	}
	return rows[at], rows, nil
}

func releaseNumber(text string) (int, error) {
	n, err := strconv.Atoi(text)
	if err != nil || n < 1 {
		return 0, api.Errorf(api.CodeInvalid, "release %q: give a number from 1", text)
	}
	return n, nil
}

// releaseView shows a release, and how it differs from the previous one or from a chosen one.
func releaseView(v *visit) (string, any, error) {
	r, all, err := v.release()
	if err != nil {
		return "", nil, err
	}
	v.checkImages(r.Stack, all)
	data := struct {
		*releaseRow
		Others []*releaseRow
		Diff   *api.ReleaseDiff // nil: there is no earlier release
	}{releaseRow: r, Others: slices.DeleteFunc(all, func(other *releaseRow) bool { return other == r })}
	from := 0
	if chosen := v.Get("from"); chosen != "" {
		from, err = releaseNumber(chosen)
	} else if at := slices.IndexFunc(data.Others, func(other *releaseRow) bool { return other.Number < r.Number }); at >= 0 {
		from = data.Others[at].Number
	}
	if from > 0 {
		data.Diff, err = ask(v, api.CallDiffReleases, &api.ReleaseDiffRequest{Stack: r.Stack, From: from, To: r.Number})
	}
	return fmt.Sprintf("Release %d of %s", r.Number, r.Stack), data, err
}
