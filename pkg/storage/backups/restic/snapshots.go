package restic

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/orch-dev/orch/pkg/api"
)

// The names in the snapshots of volumes.
const (
	DataDir  = "_data"
	DumpFile = "dump.sql"
)

// Tags say what a snapshot has. All are unset for a snapshot that orch did not make.
type Tags struct {
	Orch    bool // the tag "orch"
	Draft   bool // a first pass, which is no backup
	State   bool // the cluster's state
	Cluster string
	Epoch   uint64 // the api.Cluster.Epoch of a state; 0 also if an older version has saved it
	Volume  string
	Slot    int // only with Volume
	Set     string
	Dump    api.DumpKind
	// Generation and Keep are unset if a version before 0.4 has made the snapshot.
	Generation api.Generation
	Keep       time.Duration // of the volume's policy
	// Empty: the volume had no files. It is unset if a version before 0.6 has made the snapshot.
	Empty bool
}

func (t Tags) list() []string {
	var tags []string
	add := func(tag string, has bool) {
		if has {
			tags = append(tags, tag)
		}
	}
	add("orch", t.Orch)
	add("draft", t.Draft)
	add("state", t.State)
	add("cluster="+t.Cluster, t.Cluster != "")
	add("epoch="+strconv.FormatUint(t.Epoch, 10), t.Epoch != 0)
	add("volume="+t.Volume, t.Volume != "")
	add("slot="+strconv.Itoa(t.Slot), t.Volume != "")
	add("set="+t.Set, t.Set != "")
	add("dump="+string(t.Dump), t.Dump != "")
	add(fmt.Sprintf("generation=%d.%d", t.Generation.Origin, t.Generation.Number), t.Generation.Number != 0)
	add("keep="+api.FormatPeriod(t.Keep), t.Keep != 0)
	add("empty", t.Empty)
	return tags
}

func parseTags(tags []string) Tags {
	t := Tags{Orch: slices.Contains(tags, "orch"), Draft: slices.Contains(tags, "draft"), State: slices.Contains(tags, "state")}
	for _, tag := range tags {
		switch name, value, _ := strings.Cut(tag, "="); name {
		case "cluster":
			t.Cluster = value
		case "epoch":
			t.Epoch, _ = strconv.ParseUint(value, 10, 64)
		case "volume":
			t.Volume = value
		case "slot":
			t.Slot, _ = strconv.Atoi(value)
		case "generation":
			_, _ = fmt.Sscanf(value, "%d.%d", &t.Generation.Origin, &t.Generation.Number)
		case "keep":
			t.Keep, _ = api.ParsePeriod(value)
		case "empty":
			t.Empty = true
		case "set":
			t.Set = value
		case "dump":
			t.Dump = api.DumpKind(value)
		}
	}
	return t
}

// Snapshot is a snapshot in a repository.
type Snapshot struct {
	ID   string // all 64 digits
	Time time.Time
	Host string
	Tags Tags
	// Bytes is the size of the files. It is 0 if a restic before 0.17 has made or listed the snapshot.
	Bytes int64
}

// Snapshots lists the snapshots with these IDs, or else all, oldest first. It leaves out IDs that it does not find.
func (r *Repo) Snapshots(ctx context.Context, ids ...string) ([]Snapshot, error) {
	listed, err := query[[]struct {
		ID, Hostname string
		Time         time.Time
		Tags         []string
		Summary      struct {
			Bytes int64 `json:"total_bytes_processed"`
		}
	}](ctx, r, append([]string{"snapshots", "--"}, ids...)...)
	if len(ids) > 0 && errors.Is(err, ErrNoSnapshot) { // see goneSnapshot
		all, err := r.Snapshots(ctx)
		return slices.DeleteFunc(all, func(s Snapshot) bool {
			return !slices.ContainsFunc(ids, func(id string) bool { return strings.HasPrefix(s.ID, id) })
		}), err
	}
	if err != nil {
		return nil, err
	}
	var snapshots []Snapshot
	for _, s := range listed {
		snapshots = append(snapshots, Snapshot{ID: s.ID, Time: s.Time.UTC(), Host: s.Hostname, Tags: parseTags(s.Tags), Bytes: s.Summary.Bytes})
	}
	slices.SortStableFunc(snapshots, func(a, b Snapshot) int { return a.Time.Compare(b.Time) })
	return snapshots, nil
}

// Snapshot returns one snapshot, or fails with ErrNoSnapshot. The ID may be short.
func (r *Repo) Snapshot(ctx context.Context, id string) (Snapshot, error) {
	found, err := r.Snapshots(ctx, id)
	if err != nil {
		return Snapshot{}, err
	}
	if len(found) != 1 || !strings.HasPrefix(found[0].ID, id) {
		return Snapshot{}, r.failure(ErrNoSnapshot, id)
	}
	return found[0], nil
}

// Forget removes snapshots; Prune frees their room. An unknown ID is no error. It locks the repository against backups.
func (r *Repo) Forget(ctx context.Context, ids ...string) error {
	for some := range slices.Chunk(ids, 1000) {
		err := r.run(ctx, command{args: append([]string{"forget", "--"}, some...)})
		if errors.Is(err, ErrNoSnapshot) { // see goneSnapshot
			err = r.forgetExisting(ctx, some)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (r *Repo) forgetExisting(ctx context.Context, ids []string) error {
	found, err := r.Snapshots(ctx, ids...)
	if err != nil || len(found) == 0 {
		return err
	}
	args := []string{"forget", "--"}
	for _, s := range found {
		args = append(args, s.ID)
	}
	return r.run(ctx, command{args: args})
}
