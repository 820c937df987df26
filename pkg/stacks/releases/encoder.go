package releases

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/find"
)

// Each release has its whole stack, but most services are the same as in the previous release. A gzip file may consist
// of several members, and a reader returns their joined text. So the encoder compresses groups of services
// separately, and reuses the members of the groups that have not changed.

// groupSize is the number of services in a group. Smaller groups are faster to compress, and make larger files.
const groupSize = 64

// encoder writes the releases of one stack. Its cache only saves time, and never changes the output.
type encoder struct {
	stack    string
	loaded   api.Snapshot   // only its mark
	services []*api.Service // by name
	places   map[api.ServiceID]int
	groups   []group
}

// group has the encoded form of consecutive services.
type group struct {
	services      []encoded
	specs, images member // no image is marked as changed
}

// encoded has the JSON of a service's spec, and of its images without the brackets of the list.
type encoded struct {
	from         *api.Service
	spec, images []byte
}

// member is a part of a gzip file, with its text.
type member struct{ text, zipped []byte }

// load reads the stack's services from a state.
func (e *encoder) load(snap *api.Snapshot) {
	if !e.catchUp(snap) {
		before := len(e.services)
		if e.services = find.Services(snap, e.stack); len(e.services) != before {
			e.groups = make([]group, (len(e.services)+groupSize-1)/groupSize)
		}
		e.places = make(map[api.ServiceID]int, len(e.services))
		for at, svc := range e.services {
			e.places[svc.ID] = at
		}
	}
	e.loaded = snap.Mark()
}

// catchUp reads only the services that differ from the loaded state. It returns false if they are unknown, or if the
// stack's list of names has changed.
func (e *encoder) catchUp(snap *api.Snapshot) bool {
	refs, known := snap.Since(&e.loaded)
	for _, ref := range refs {
		if ref.Kind != api.KindService {
			continue
		}
		svc := snap.Services[api.ServiceID(ref.ID)]
		at, was := e.places[api.ServiceID(ref.ID)]
		switch is := svc != nil && svc.Stack == e.stack; {
		case was && is && svc.Spec.Name == e.services[at].Spec.Name:
			e.services[at] = svc
		case was || is:
			return false
		}
	}
	return known
}

// encode returns the data of a release of the loaded services. It ignores r.Images and c.Services. changed has the
// names of the services whose images are marked as changed.
func (e *encoder) encode(r *api.Release, c *content, changed map[string]bool) ([]byte, error) {
	head, errHead := json.Marshal(struct {
		*api.Release
		Images []api.ReleaseImage `json:"images,omitempty"` // hides the release's field
	}{Release: r})
	networks, errNetworks := json.Marshal(c.Networks)
	files, errFiles := json.Marshal(c.Files)
	if err := errors.Join(errHead, errNetworks, errFiles); err != nil {
		return nil, err
	}
	marked := make(map[int]bool) // groups with a changed service
	for name := range changed {
		at, _ := slices.BinarySearchFunc(e.services, name, func(svc *api.Service, name string) int { return strings.Compare(svc.Spec.Name, name) })
		marked[at/groupSize] = true
	}
	var images, specs [][]byte
	for i := range e.groups {
		g, services := &e.groups[i], e.services[i*groupSize:min(len(e.services), (i+1)*groupSize)]
		if err := g.update(services, i == 0); err != nil {
			return nil, err
		}
		images, specs = append(images, g.images.zipped), append(specs, g.specs.zipped)
		if marked[i] {
			var err error
			if images[i], err = g.markedImages(changed, i == 0); err != nil {
				return nil, err
			}
		}
	}
	return bytes.Join(slices.Concat(
		[][]byte{plain.zip(fmt.Appendf(nil, `%s,"images":[`, head[:len(head)-1]))}, images,
		[][]byte{plain.zip([]byte("]}\n" + `{"services":[`))}, specs,
		[][]byte{plain.zip(fmt.Appendf(nil, `],"networks":%s,"files":%s}`+"\n", networks, files))},
	), nil), nil
}

// update encodes the services that the group does not have yet. first: the group starts the lists.
func (g *group) update(services []*api.Service, first bool) error {
	if slices.EqualFunc(g.services, services, func(e encoded, svc *api.Service) bool { return e.from == svc }) {
		return nil
	}
	if g.services == nil {
		g.services = make([]encoded, len(services))
	}
	same := true
	for i, svc := range services {
		if old := g.services[i]; old.from != svc {
			spec, errSpec := json.Marshal(kept(svc.Spec))
			images, errImages := encodeImages(svc, false)
			if err := errors.Join(errSpec, errImages); err != nil {
				*g = group{}
				return err
			}
			g.services[i], same = encoded{svc, spec, images}, same && bytes.Equal(old.spec, spec)
		}
	}
	if !same {
		g.specs.set(g.list(first, func(e encoded) []byte { return e.spec }))
		g.images.set(g.list(first, func(e encoded) []byte { return e.images }))
	}
	return nil
}

// markedImages returns the member with the group's images, in which those of the changed services are marked.
func (g *group) markedImages(changed map[string]bool, first bool) (_ []byte, failed error) {
	text := g.list(first, func(e encoded) []byte {
		if !changed[e.from.Spec.Name] {
			return e.images
		}
		images, err := encodeImages(e.from, true)
		failed = errors.Join(failed, err)
		return images
	})
	return compressed.zip(text), failed
}

// list returns the group's part of a JSON list.
func (g *group) list(first bool, item func(encoded) []byte) []byte {
	items := make([][]byte, 0, len(g.services)+1)
	if !first {
		items = append(items, nil) // gives the comma after the previous group
	}
	for _, e := range g.services {
		items = append(items, item(e))
	}
	return bytes.Join(items, []byte(","))
}

func encodeImages(svc *api.Service, changed bool) ([]byte, error) {
	list, err := json.Marshal(imagesOf(&svc.Spec, changed))
	if err != nil {
		return nil, err
	}
	return list[1 : len(list)-1], nil
}

func (m *member) set(text []byte) {
	if !bytes.Equal(m.text, text) {
		m.text, m.zipped = text, compressed.zip(text)
	}
}

// zipper makes members. It keeps its writer, because a new one allocates about a megabyte.
type zipper struct {
	level  int
	mu     sync.Mutex
	writer *gzip.Writer
}

var plain, compressed = &zipper{level: gzip.NoCompression}, &zipper{level: gzip.BestSpeed}

func (z *zipper) zip(text []byte) []byte {
	z.mu.Lock()
	defer z.mu.Unlock()
	if z.writer == nil {
		z.writer, _ = gzip.NewWriterLevel(nil, z.level) // the level is valid
	}
	var out bytes.Buffer
	z.writer.Reset(&out)
	_, _ = z.writer.Write(text) // a buffer does not fail
	_ = z.writer.Close()
	return out.Bytes()
}
