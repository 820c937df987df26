package model

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/storage/backups/restic"
)

// repository is a repository of restic on a file server. All machines reach it, also during a partition. It has no locks.
type repository struct {
	id        string
	keys      []string
	snapshots map[string]*snapshot
	absent    bool
	full      bool
}

// snapshot has the rows of a volume, or a file with the cluster's state.
type snapshot struct {
	restic.Snapshot
	rows *row
	file []byte
}

// storeClient stands for the runs of restic on a machine. It implements work.Repository.
type storeClient struct {
	*daemon
	access   api.StoreAccess
	patience time.Duration
}

// storeDelay is the longest time of a run that transfers little.
const storeDelay = 600 * time.Millisecond

func (c storeClient) failure(kind error) error {
	return &restic.Error{Store: cmp.Or(c.access.Name, c.access.Repository), Kind: kind}
}

// reach returns the repository after a run has taken its time. The run waits a while for an absent store.
func (c storeClient) reach(ctx context.Context, longest time.Duration) (*repository, error) {
	if err := c.toil(ctx, c.access.Repository, longest); err != nil {
		return nil, err
	}
	giveUp := time.Now().Add(cmp.Or(c.patience, restic.DefaultPatience))
	for {
		switch repo := c.data.repositories[c.access.Repository]; {
		case repo == nil:
			return nil, c.failure(restic.ErrNoRepository)
		case !repo.absent && !slices.Contains(repo.keys, c.access.Password):
			return nil, c.failure(restic.ErrWrongKey)
		case !repo.absent:
			return repo, nil
		case time.Now().After(giveUp):
			return nil, c.failure(restic.ErrUnreachable)
		}
		if err := c.toil(ctx, c.access.Repository, 4*time.Second); err != nil {
			return nil, err
		}
	}
}

// change is a run that writes. A full store lacks even the room for a lock. restic may be stopped after its change.
func (c storeClient) change(ctx context.Context, longest time.Duration, edit func(*repository)) error {
	repo, err := c.reach(ctx, longest)
	if err != nil {
		return err
	}
	if repo.full {
		return c.failure(restic.ErrFull)
	}
	edit(repo)
	return c.toil(ctx, "unlock", storeDelay/4)
}

// save gives a snapshot its ID, and adds it.
func (c storeClient) save(ctx context.Context, sn *snapshot) error {
	return c.change(ctx, passTime/2, func(repo *repository) { c.addSnapshot(repo, sn) })
}

func (w *world) addSnapshot(repo *repository, sn *snapshot) {
	sn.ID = strings.TrimPrefix(digestOf(fmt.Sprint(w.dice.draw("snapshot "+repo.id+sn.Tags.Volume))), "sha256:")
	repo.snapshots[sn.ID] = sn
	if sn.Tags.Orch {
		w.data.snapshots[sn.ID] = sn
		w.happened("%s saves %s with %v as %.12s", sn.Host, sn.Tags.Volume, sn.rows, sn.ID)
	}
}

func (c storeClient) read(ctx context.Context, id string, longest time.Duration) (*snapshot, error) {
	repo, err := c.reach(ctx, longest)
	if err != nil {
		return nil, err
	}
	if repo.snapshots[id] == nil {
		return nil, c.failure(restic.ErrNoSnapshot)
	}
	return repo.snapshots[id], nil
}

func (c storeClient) Init(ctx context.Context) error {
	defer c.enter()()
	if err := c.toil(ctx, "init", storeDelay); err != nil {
		return err
	}
	location := c.access.Repository
	if c.data.repositories[location] != nil {
		return c.failure(restic.ErrExists)
	}
	c.data.repositories[location] = &repository{id: fmt.Sprint(c.dice.draw(location)), keys: []string{c.access.Password}, snapshots: map[string]*snapshot{}}
	return nil
}

func (c storeClient) ID(ctx context.Context) (string, error) {
	defer c.enter()()
	repo, err := c.reach(ctx, storeDelay)
	if err != nil {
		return "", err
	}
	return repo.id, nil
}

func (c storeClient) AddKey(ctx context.Context, password string) error {
	defer c.enter()()
	return c.change(ctx, storeDelay, func(repo *repository) { repo.keys = append(repo.keys, password) })
}

func (c storeClient) KeyID(ctx context.Context) (string, error) {
	_, err := c.ID(ctx)
	return fmt.Sprintf("%x", hash(c.access.Password)), err
}

func (c storeClient) Snapshots(ctx context.Context, _ ...string) (found []restic.Snapshot, _ error) {
	defer c.enter()()
	repo, err := c.reach(ctx, storeDelay)
	if err != nil {
		return nil, err
	}
	for _, sn := range repo.snapshots {
		found = append(found, sn.Snapshot)
	}
	slices.SortFunc(found, func(a, b restic.Snapshot) int { return cmp.Or(a.Time.Compare(b.Time), cmp.Compare(a.ID, b.ID)) })
	return found, c.toil(ctx, "list", storeDelay)
}

func (c storeClient) BackupStream(ctx context.Context, _ string, content io.Reader, b restic.Backup) (restic.Saved, error) {
	file, err := io.ReadAll(content)
	must(err)
	defer c.enter()()
	sn := &snapshot{Snapshot: restic.Snapshot{Time: b.Time.Round(0).UTC(), Host: b.Host, Tags: b.Tags}, file: file}
	err = c.save(ctx, sn)
	return restic.Saved{ID: sn.ID}, err
}

func (c storeClient) Dump(ctx context.Context, id, _ string, to io.Writer) error {
	defer c.enter()()
	sn, err := c.read(ctx, id, storeDelay)
	if err == nil {
		_, err = to.Write(sn.file)
	}
	return err
}

// Forget judges the deletion when it was decided: a policy may change while restic runs.
func (c storeClient) Forget(ctx context.Context, ids ...string) error {
	defer c.enter()()
	if len(ids) == 0 {
		return nil
	}
	for _, id := range ids {
		if !c.dead() {
			c.checkDeletion(id, c.name+" deletes")
		}
	}
	return c.change(ctx, storeDelay, func(repo *repository) {
		for _, id := range ids {
			delete(repo.snapshots, id)
		}
	})
}

func (c storeClient) Prune(ctx context.Context) error {
	defer c.enter()()
	return c.change(ctx, passTime, func(*repository) {})
}

func (storeClient) Close() error { return nil }
