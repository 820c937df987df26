package images

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	cerrdefs "github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/image"
	"github.com/moby/moby/client"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/docker/internal/dockerd"
)

// inventory has the engine's images, and the dependencies on them. All IDs are the engine's.
type inventory struct {
	images     map[string]image.Summary
	containers map[string]bool // images that have a container, in any state
	children   map[string]int
}

func (i *Store) readInventory(ctx context.Context) (*inventory, error) {
	images, err := i.list(ctx, client.ImageListOptions{All: true})
	if err != nil {
		return nil, dockerd.Wrap("list images", err)
	}
	containers, err := i.cli().ContainerList(ctx, client.ContainerListOptions{All: true})
	if err != nil {
		return nil, dockerd.Wrap("list containers", err)
	}
	inv := &inventory{images: map[string]image.Summary{}, containers: map[string]bool{}, children: map[string]int{}}
	for _, img := range images.Items {
		img.RepoTags, img.RepoDigests = realNames(img.RepoTags), realNames(img.RepoDigests)
		inv.images[img.ID] = img
		inv.children[img.ParentID]++
	}
	for _, c := range containers.Items {
		inv.containers[c.ImageID] = true
	}
	return inv, nil
}

// realNames drops the placeholders that older engines list for images without names.
func realNames(names []string) []string {
	return slices.DeleteFunc(names, func(name string) bool { return strings.HasPrefix(name, "<none>") })
}

// free reports whether no container, no other image and no user's tag depends on a claimed image.
func (inv *inventory) free(local string, c claim) bool {
	isUsers := func(tag string) bool { return tag != keptTag(local) && !slices.Contains(c.Tags, tag) }
	return !inv.containers[local] && inv.children[local] == 0 && !slices.ContainsFunc(inv.images[local].RepoTags, isUsers)
}

// Inventory lists the engine's images, sorted by ID. Claimed images count as used at now if they have a container or
// a key in needed. The claims of images that the engine no longer has are removed. Images with such a key are made to
// outlive the move of their tags, also where no task runs them.
func (i *Store) Inventory(ctx context.Context, needed []string, now time.Time) (*api.NodeImages, error) {
	engine, err := i.engineID(ctx)
	if err != nil {
		return nil, err
	}
	claimed, _ := os.ReadDir(i.claimsDir()) // first: a later claim may be of an image that the list lacks
	inv, err := i.readInventory(ctx)
	if err != nil {
		return nil, err
	}
	for _, file := range claimed {
		if _, ok := inv.images["sha256:"+file.Name()]; !ok {
			_ = os.Remove(i.claimFile(file.Name()))
		}
	}
	boot, _ := os.ReadFile("/proc/sys/kernel/random/boot_id") // tells cloned machines apart
	list := &api.NodeImages{Engine: engine + " " + strings.TrimSpace(string(boot))}
	keys := i.keysOf(inv)
	for _, local := range api.SortedKeys(inv.images) {
		img := api.NodeImage{ID: local, Keys: keys[local], Size: inv.images[local].Size}
		isNeeded := slices.ContainsFunc(img.Keys, func(key string) bool { return slices.Contains(needed, key) })
		if isNeeded {
			_ = i.keep(ctx, imageNames{local, inv.images[local].RepoTags, inv.images[local].RepoDigests}) // the next inventory tries again
		}
		switch c, ok := i.readClaim(local); {
		case !ok || c.Step:
		case inv.containers[local] || isNeeded:
			_ = os.Chtimes(i.claimFile(local), now, now) // after a failure, the image only seems older
		case inv.free(local, c):
			img.Removable, img.Name, img.Unused = true, c.Name, max(0, now.Sub(c.used))
		}
		list.Images = append(list.Images, img)
	}
	return list, nil
}

// keysOf returns api.NodeImage.Keys by the engine's ID.
func (i *Store) keysOf(inv *inventory) map[string][]string {
	ids := make(map[string][]string)
	files, _ := filepath.Glob(filepath.Join(i.recordsDir(), "*")) // the pattern is valid
	for _, file := range files {
		id := "sha256:" + filepath.Base(file)
		if r, ok := i.recorded(id); ok {
			ids[r.Local] = append(ids[r.Local], id)
		}
	}
	copies := i.recordedDigests()
	all := make(map[string][]string)
	for local, img := range inv.images {
		keys, refs := append(ids[local], local), slices.Clone(img.RepoDigests)
		for ref, id := range copies {
			if slices.Contains(keys, id) {
				refs = append(refs, ref)
			}
		}
		for _, ref := range refs {
			_, digest, _ := strings.Cut(ref, "@")
			keys = append(keys, digest, ref)
		}
		all[local] = slices.Compact(slices.Sorted(slices.Values(append(keys, img.RepoTags...))))
	}
	return all
}

// Remove removes a claimed image by the engine's ID, with the intermediate images that only it needs. It returns
// api.CodeConflict if the image is not claimed, or if something depends on it. A missing image is no error.
func (i *Store) Remove(ctx context.Context, local string) error {
	inv, err := i.readInventory(ctx)
	if err != nil {
		return err
	}
	img, present := inv.images[local]
	if !present {
		return nil
	}
	if c, ok := i.readClaim(local); !ok || !inv.free(local, c) {
		return api.Errorf(api.CodeConflict, "image %s is in use, or is not orch's", local)
	}
	for {
		if err := i.removeImage(ctx, img); err != nil {
			return dockerd.Wrap("remove image "+img.ID, err)
		}
		i.forgetImage(img.ID)
		inv.children[img.ParentID]--
		img, present = inv.images[img.ParentID]
		if c, _ := i.readClaim(img.ID); !present || !c.Step || !inv.free(img.ID, c) {
			return nil
		}
	}
}

// removeImage removes an image without force, and leaves its parents.
func (i *Store) removeImage(ctx context.Context, img image.Summary) error {
	refs := []string{img.ID}
	if len(img.RepoTags) > 1 || len(img.RepoDigests) > 0 { // the engine refuses the ID of an image with several names
		refs = slices.Concat(img.RepoTags, img.RepoDigests, refs)
	}
	for _, ref := range refs {
		now, err := i.cli().ImageInspect(ctx, ref)
		if err == nil && now.ID == img.ID { // a build may have moved the tag
			_, err = i.cli().ImageRemove(ctx, ref, client.ImageRemoveOptions{})
		}
		if err != nil && !cerrdefs.IsNotFound(err) {
			return err
		}
	}
	return nil
}

// forgetImage removes the claim of a removed image, and the records of the tags that its copy has set.
func (i *Store) forgetImage(local string) {
	c, _ := i.readClaim(local)
	for _, tag := range c.Tags {
		id, _ := os.ReadFile(i.copyFile(tag))
		if r, _ := i.recorded(string(id)); string(id) == local || r.Local == local {
			_ = os.Remove(i.copyFile(tag))
		}
	}
	_ = os.Remove(i.claimFile(local))
}
