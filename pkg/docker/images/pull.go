package images

import (
	"context"
	"sync"
	"time"

	"github.com/moby/moby/client"

	"github.com/orch-dev/orch/pkg/api"
)

// pullStall is how long a pull may show no progress before other nodes stop waiting for it.
const pullStall = 10 * time.Second

// pulls has the pulls that are under way.
type pulls struct {
	all sync.Map // by *pull: time.Time of its last progress
}

type pull struct{ ref string }

// advancing reports whether a pull of NAME@DIGEST has made progress lately.
func (p *pulls) advancing(ref string, now time.Time) (found bool) {
	p.all.Range(func(key, last any) bool {
		found = key.(*pull).ref == fullDigest(ref) && now.Sub(last.(time.Time)) < pullStall
		return !found
	})
	return found
}

// pull pulls an image from its registry.
func (i *Store) pull(ctx context.Context, ref string, credentials *api.RegistryAuth) error {
	this := &pull{fullDigest(ref)}
	i.pulls.all.Store(this, time.Now())
	defer i.pulls.all.Delete(this)
	err := withOrWithout(credentials, func(auth string) error {
		return i.pullAs(ctx, ref, auth, func() { i.pulls.all.Store(this, time.Now()) })
	})
	return registryError("pull image "+ref, err, credentials)
}

// pullAs pulls an image with an encoded login, and calls advanced at each progress.
func (i *Store) pullAs(ctx context.Context, ref, auth string, advanced func()) error {
	res, err := i.cli().ImagePull(ctx, ref, client.ImagePullOptions{RegistryAuth: auth})
	if err != nil {
		return err
	}
	defer res.Close()
	type step struct {
		status string
		bytes  int64
	}
	layers := make(map[string]step) // with containerd's image store, a pull that hangs repeats its messages
	for m, err := range res.JSONMessages(ctx) {
		if err == nil && m.Error != nil {
			err = m.Error
		}
		if err != nil {
			return err
		}
		now := step{status: m.Status}
		if m.Progress != nil {
			now.bytes = m.Progress.Current
		}
		if layers[m.ID] != now {
			layers[m.ID] = now
			advanced()
		}
	}
	return nil
}
