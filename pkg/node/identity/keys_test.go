package identity

import (
	"bytes"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/seal"
)

// A manager's keys through autolock: on, restarted, rotated, off.
func TestKeyring(t *testing.T) {
	dir := t.TempDir()
	open := func(under seal.UnlockKey) (*keyring, error) { return openKeyring(dir, under) }
	k, err := open(nil)
	if err != nil {
		t.Fatal(err)
	}
	sealed := k.ring.NewBox().Seal([]byte("state"), nil)
	opens := func(k *keyring) error {
		_, err := k.ring.NewBox().Open(sealed, nil)
		return err
	}
	first, second := seal.NewUnlockKey(rand.Reader), seal.NewUnlockKey(rand.Reader)
	for _, key := range []seal.UnlockKey{first, second} {
		if changed, err := k.lockWith(key); !changed || err != nil {
			t.Fatalf("locked with a key: %v, %v", changed, err)
		}
		if changed, err := k.lockWith(key); changed || err != nil {
			t.Errorf("locked with the same key again: %v, %v", changed, err)
		}
	}
	if _, err := open(nil); !errors.Is(err, seal.ErrLocked) {
		t.Errorf("restarted without a key: %v", err)
	}
	if _, err := open(first); !errors.Is(err, seal.ErrWrongKey) {
		t.Errorf("with the previous key: %v", err)
	}
	if k, err = open(second); err != nil {
		t.Fatal(err)
	}
	if err := opens(k); err != nil || !k.ring.HasOldKeys() {
		t.Errorf("data from before autolock: %v", err)
	}
	if err := k.dropOld(); err != nil || k.ring.HasOldKeys() || !errors.Is(opens(k), seal.ErrKey) {
		t.Errorf("the old keys are still there: %v", err)
	}
	if _, err := open(first); !errors.Is(err, seal.ErrWrongKey) {
		t.Errorf("dropping the old keys removed the lock: %v", err)
	}
	if changed, err := k.lockWith(nil); !changed || err != nil {
		t.Errorf("autolock off: %v, %v", changed, err)
	}
	if _, err := open(nil); err != nil {
		t.Errorf("restarted after that: %v", err)
	}
	if info, err := os.Stat(k.path); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("the keys' file has the mode %v, %v", info.Mode(), err)
	}
}

// With autolock, the node's secrets cannot be read without the unlock key either.
func TestSealedIdentity(t *testing.T) {
	dir := t.TempDir()
	f, _ := founded(t, dir)
	if err := f.Update(func(id *Identity) { id.GossipKey = []byte("the key of gossip, of 32 bytes..") }); err != nil {
		t.Fatal(err)
	}
	unlock := seal.NewUnlockKey(rand.Reader)
	if _, err := f.Unlock(nil); err != nil {
		t.Fatal(err)
	}
	if changed, err := f.LockWith(unlock); err != nil || !changed {
		t.Fatal(changed, err)
	}
	id := f.Get()
	data, err := os.ReadFile(f.path())
	if err != nil {
		t.Fatal(err)
	}
	for what, secret := range map[string][]byte{"the node's key": id.Key, "the gossip key": id.GossipKey} {
		if bytes.Contains(data, []byte(base64.StdEncoding.EncodeToString(secret))) {
			t.Errorf("the file has %s in the clear", what)
		}
	}
	again, err := Load(dir)
	if err != nil || again.Get().Node != id.Node || again.Credentials() != nil {
		t.Fatalf("locked: %+v, %v", again, err)
	}
	if _, err := again.Unlock(nil); !errors.Is(err, seal.ErrLocked) {
		t.Errorf("unlocked without a key: %v", err)
	}
	if _, err := again.Unlock(unlock); err != nil {
		t.Fatal(err)
	}
	if opened := again.Get(); !bytes.Equal(opened.Key, id.Key) || !bytes.Equal(opened.GossipKey, id.GossipKey) || opened.credentials == nil {
		t.Error("the secrets are not those from before the restart")
	}

	if err := again.Update(func(id *Identity) { id.Role = api.RoleWorker }); err != nil {
		t.Fatal(err)
	}
	if worker, err := Load(dir); err != nil || worker.Get().Sealed != nil {
		t.Errorf("as a worker: %v", err)
	}
}

// The first attempt after a full disk writes everything. Otherwise the node's key would stay
// in the clear although the managers are locked.
func TestSealedOnceThereIsRoom(t *testing.T) {
	dir := t.TempDir()
	f, _ := founded(t, dir)
	if _, err := f.Unlock(nil); err != nil {
		t.Fatal(err)
	}
	under := seal.NewUnlockKey(rand.Reader)
	change := func() error {
		_, err := f.LockWith(under)
		return errors.Join(err, f.Update(func(id *Identity) { id.ElectionTimeout = time.Second }))
	}
	f.dir = filepath.Join(dir, "nowhere")
	if change() == nil {
		t.Fatal("it was written where no directory is")
	}
	f.dir = dir
	if err := change(); err != nil {
		t.Fatal(err)
	}
	again, err := Load(dir)
	if err != nil {
		t.Fatal(err)
	}
	if kept := again.Get(); kept.Sealed == nil || kept.Key != nil || kept.ElectionTimeout != time.Second {
		t.Errorf("on disk: sealed %v, key in the clear %v, election timeout %v", kept.Sealed != nil, kept.Key != nil, kept.ElectionTimeout)
	}
}
