package restic

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
)

// maxAnswer limits the memory for restic's answer to a query. A snapshot takes under 1 KiB in a list.
const maxAnswer = 256 << 20

// query runs a command that reads without a lock, and decodes its JSON.
func query[T any](ctx context.Context, r *Repo, args ...string) (T, error) {
	var answer T
	var out bytes.Buffer
	limited := writerFunc(func(p []byte) (int, error) {
		if out.Len() > maxAnswer {
			return 0, errors.New("the answer is too long")
		}
		return out.Write(p)
	})
	if err := r.run(ctx, command{args: append([]string{"--no-lock", "--json", "--quiet"}, args...), stdout: limited}); err != nil {
		return answer, err
	}
	if err := json.Unmarshal(out.Bytes(), &answer); err != nil {
		return answer, fmt.Errorf("read the answer of restic %s: %w", args[0], err)
	}
	return answer, nil
}

// Init creates the repository, with the password as its first key. It fails with ErrExists. No other method
// creates a repository.
func (r *Repo) Init(ctx context.Context) error {
	return r.run(ctx, command{args: []string{"init"}})
}

// ID opens the repository and returns its unique ID. It fails with ErrNoRepository or ErrWrongKey, among others.
func (r *Repo) ID(ctx context.Context) (string, error) {
	config, err := query[struct{ ID string }](ctx, r, "cat", "config")
	return config.ID, err
}

// AddKey lets another password open the repository. Each call adds a key, also for a known password.
func (r *Repo) AddKey(ctx context.Context, password string) error {
	file, err := os.CreateTemp(r.private, "password")
	if err != nil {
		return err
	}
	defer os.Remove(file.Name())
	_, err = file.WriteString(password)
	if err := errors.Join(err, file.Close()); err != nil {
		return err
	}
	return r.run(ctx, command{args: []string{"key", "add", "--new-password-file", file.Name()}})
}

// KeyID returns the ID of the key that the password opens, for api.StoreAccess.KeyHint.
func (r *Repo) KeyID(ctx context.Context) (string, error) {
	keys, err := query[[]struct {
		ID      string
		Current bool
	}](ctx, r, "key", "list")
	if err != nil {
		return "", err
	}
	for _, key := range keys {
		if key.Current {
			return key.ID, nil
		}
	}
	return "", r.failure(ErrFailed, "it lists no current key")
}

// Prune deletes the data that no snapshot uses. It locks the repository against backups.
func (r *Repo) Prune(ctx context.Context) error {
	return r.run(ctx, command{args: []string{"prune"}})
}
