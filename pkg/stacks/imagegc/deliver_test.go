package imagegc

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/manager/feature"
)

// desk is the engine of a node that is to get an image, with what the rest of the world offers.
type desk struct {
	has      map[string]bool // by ID or digest
	registry bool            // it is on
	holder   bool            // another node has the image
	trusted  bool            // and its word counts before a pull
	log      []string
}

func (d *desk) sources(_ context.Context, pullFailed bool) *api.ImageSources {
	if !d.holder || !d.trusted && !pullFailed {
		return &api.ImageSources{}
	}
	return &api.ImageSources{Nodes: []api.Node{{Hostname: "a"}}, ID: "id"}
}

func (d *desk) EnsureSandboxImage(context.Context) error { return nil }

func (d *desk) FindImage(_ context.Context, spec *api.TaskSpec) error {
	if d.has[spec.Pin.ID] || d.has[spec.Pin.Digest] {
		return nil
	}
	return api.ErrImageNotHere
}

func (d *desk) EnsureImage(_ context.Context, spec *api.TaskSpec) error {
	d.log = append(d.log, "pull with "+spec.RegistryAuth.Token)
	if !d.registry {
		return errors.New("the registry is off")
	}
	d.has[spec.Pin.Digest] = true
	return nil
}

func (d *desk) ImportImage(_ context.Context, id, name string, _ api.ImageContent, _ func(done, total int64)) error {
	d.log = append(d.log, fmt.Sprintf("copy as %q", name))
	d.has[id] = true
	return nil
}

func (d *desk) RecordDigest(_ context.Context, spec *api.TaskSpec, _ string) error {
	d.has[spec.Pin.Digest] = true
	return nil
}

func TestDelivery(t *testing.T) {
	built, pulled := api.ImagePin{ID: "id"}, api.ImagePin{Digest: "digest"}
	for name, tt := range map[string]struct {
		pin   api.ImagePin
		desk  desk
		want  []string
		lacks string
	}{
		"it has it":           {pin: pulled, desk: desk{has: map[string]bool{"digest": true}}},
		"built":               {pin: built, desk: desk{holder: true}, want: []string{`copy as "db"`}},
		"built and lost":      {pin: built, lacks: "no node that is up has it"},
		"from a trusted node": {pin: pulled, desk: desk{registry: true, holder: true, trusted: true}, want: []string{`copy as ""`}},
		"from the registry":   {pin: pulled, desk: desk{registry: true, holder: true}, want: []string{"pull with secret"}},
		"the registry is off": {pin: pulled, desk: desk{holder: true}, want: []string{"pull with secret", `copy as ""`}},
		"from nowhere":        {pin: pulled, want: []string{"pull with secret"}, lacks: "the registry is off"},
	} {
		d := &tt.desk
		if d.has == nil {
			d.has = map[string]bool{}
		}
		node := Config{Engine: d, ImagesOf: func(*api.Node) api.ImageContent { return nil }}
		fetch := func(ctx context.Context, req *feature.FetchImage) (*feature.FetchedImage, error) {
			if req.Auth != nil && !req.Pull {
				t.Errorf("%s: the node has got credentials without a pull", name)
			}
			return node.fetch(ctx, req)
		}
		lacks, err := delivery{d.sources, fetch}.attempt(t.Context(), feature.FetchImage{Image: "db", Pin: tt.pin, Auth: &api.RegistryAuth{Token: "secret"}})
		if diff := cmp.Diff(tt.want, d.log); diff != "" || err != nil || lacks != tt.lacks {
			t.Errorf("%s: lacks %q, %v (-want +got):\n%s", name, lacks, err, diff)
		}
		if hasIt := d.FindImage(t.Context(), &api.TaskSpec{Pin: tt.pin}) == nil; hasIt != (lacks == "") {
			t.Errorf("%s: the node has %v", name, d.has)
		}
	}
}
