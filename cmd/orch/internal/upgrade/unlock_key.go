package upgrade

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
)

// KeyReader is a machine that can be asked for the unlock key.
type KeyReader interface {
	fmt.Stringer
	// UnlockKey returns the key as the machine's own daemon tells it. It fails on a worker, and on a locked manager.
	UnlockKey(context.Context) (string, error)
}

// CheckManager returns an error unless a machine can read the unlock key by itself. Any machine can claim a manager's ID,
// so only a machine that has passed this check gets the key back after its restart.
func CheckManager(ctx context.Context, m KeyReader, hostname, key string) error {
	own, err := m.UnlockKey(ctx)
	if err == nil && own != key {
		err = errors.New("`orch unlock-key` prints another key there")
	}
	if err != nil {
		return fmt.Errorf("%s cannot show that it is the manager %s, so it gets no unlock key: %w\nCheck the machine with `orch doctor`, and run `orch unlock` there if you trust it", m, hostname, err)
	}
	return nil
}

// keysOf returns the unlock key for each manager among the steps. It is empty without autolock.
func keysOf(ctx context.Context, steps []Step, key string) (map[api.NodeID]string, error) {
	keys := map[api.NodeID]string{}
	for i := range steps {
		s := &steps[i]
		if key == "" || s.Node.Role != api.RoleManager {
			continue
		}
		if err := CheckManager(ctx, s.Machine, s.Node.Hostname, key); err != nil {
			return nil, err
		}
		keys[s.Node.ID] = key
	}
	return keys, nil
}

const unlockKeyScript = `"/proc/$(systemctl show --value -p MainPID orch.service)/exe" --context default unlock-key --quiet`

// UnlockKey implements KeyReader.
func (m SSHMachine) UnlockKey(ctx context.Context) (key string, _ error) {
	err := reconnecting(ctx, func() (err error) {
		key, err = m.Run(ctx, unlockKeyScript, nil)
		return err
	})
	return strings.TrimSpace(key), err
}
