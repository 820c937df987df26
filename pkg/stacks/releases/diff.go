package releases

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/change"
	"github.com/orch-dev/orch/pkg/plan/passwords"
)

// diff compares two releases. A stack's first release is compared with an empty stack.
func diff(snap *api.Snapshot, req *api.ReleaseDiffRequest) (*api.ReleaseDiff, error) {
	h, err := historyOf(snap, req.Stack)
	if err != nil {
		return nil, err
	}
	res := &api.ReleaseDiff{To: cmp.Or(req.To, h.last().number())}
	res.From = cmp.Or(req.From, res.To-1)
	var old, next content
	if err := h.read(res.To, &next); err != nil {
		return nil, err
	}
	if res.From != 0 {
		if err := h.read(res.From, &old); err != nil {
			return nil, err
		}
	}
	files := make(map[api.FileID]*api.File)
	for _, v := range slices.Concat(old.Files, next.Files) {
		files[v.ID] = dataOf(snap, v.ID)
	}
	known := passwords.Of(snap, req.Stack)
	for _, spec := range slices.Concat(old.Services, next.Services) {
		known.Add(&spec, files)
	}
	next.unify(&old, snap)
	res.Services = change.Compare(old.Services, next.Services, known)
	res.Objects = slices.Concat(diffNetworks(old.Networks, next.Networks), diffFiles(old.Files, next.Files))
	return res, nil
}

// read decodes the content of a release that a user names.
func (h history) read(number int, c *content) error {
	at, err := h.index(number)
	if err == nil {
		_, err = h[at].read(c)
	}
	return err
}

// unify gives versions of files the IDs that they have in another release, if the data are equal. A rollback
// stores old data under a new ID.
func (c *content) unify(other *content, snap *api.Snapshot) {
	ids, others := make(map[api.FileID]api.FileID), byName(other.Files)
	for i := range c.Files {
		v := &c.Files[i]
		for _, o := range others[v.name()] {
			if a, b := dataOf(snap, v.ID), dataOf(snap, o.ID); a != nil && b != nil && bytes.Equal(a.Data, b.Data) {
				ids[v.ID] = o.ID
			}
		}
		v.ID = cmp.Or(ids[v.ID], v.ID)
	}
	slices.SortFunc(c.Files, func(a, b version) int { return cmp.Compare(a.ID, b.ID) }) // as in a stored release
	for _, spec := range c.Services {
		for i, ref := range spec.Task.Files {
			spec.Task.Files[i].ID = cmp.Or(ids[ref.ID], ref.ID)
		}
	}
}

// fileName is what the versions of a secret or config have in common.
type fileName struct {
	class api.FileClass
	name  string
}

func (v version) name() fileName { return fileName{v.Class, v.Name} }

func byName(versions []version) map[fileName][]version {
	groups := make(map[fileName][]version, len(versions))
	for _, v := range versions {
		groups[v.name()] = append(groups[v.name()], v)
	}
	return groups
}

func diffFiles(old, next []version) (objects []api.PlannedObject) {
	before, after := byName(old), byName(next)
	for _, v := range next {
		o := api.PlannedObject{Kind: string(v.Class), Name: v.Name, Action: api.ActionCreated}
		if len(before[v.name()]) > 0 {
			o.Action, o.Fields = api.ActionUpdated, []api.FieldChange{{Field: "content", From: api.Hidden, To: api.Hidden}}
		}
		if !slices.ContainsFunc(before[v.name()], func(was version) bool { return was.ID == v.ID }) {
			objects = append(objects, o)
		}
	}
	for _, v := range old {
		if len(after[v.name()]) == 0 {
			objects = append(objects, api.PlannedObject{Kind: string(v.Class), Name: v.Name, Action: api.ActionRemoved})
		}
	}
	slices.SortFunc(objects, func(a, b api.PlannedObject) int {
		return cmp.Or(cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Name, b.Name))
	})
	return objects
}

// diffNetworks lists the networks whose settings differ. The services show which networks come and go.
func diffNetworks(old, next []api.NetworkSpec) (objects []api.PlannedObject) {
	before := make(map[string]api.NetworkSpec)
	for _, n := range old {
		before[n.Name] = n
	}
	for _, n := range next {
		was, existed := before[n.Name]
		if !existed {
			continue
		}
		if fields := change.CompareNetworks(was, n); len(fields) > 0 {
			objects = append(objects, api.PlannedObject{Kind: string(api.KindNetwork), Name: n.Name, Action: api.ActionUpdated, Fields: fields})
		}
	}
	return objects
}
