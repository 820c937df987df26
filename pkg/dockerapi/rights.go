package dockerapi

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
)

// rights are the owner, group and permissions of a file.
type rights struct {
	uid, gid int
	mode     fs.FileMode
}

func rightsOf(path string) (rights, error) {
	info, err := os.Stat(path)
	if err != nil {
		return rights{}, err
	}
	stat := info.Sys().(*syscall.Stat_t)
	return rights{int(stat.Uid), int(stat.Gid), info.Mode().Perm()}, nil
}

// behind returns the rights of a file, without those of users who cannot enter a directory on the way to it.
func (r rights) behind(dir rights) rights {
	if dir.mode&0o001 != 0 {
		return r
	}
	r.mode &^= 0o007
	if dir.gid != r.gid || dir.mode&0o010 == 0 {
		r.mode &^= 0o070
	}
	if dir.uid != r.uid {
		r.uid = 0
	}
	return r
}

// effectiveRights returns the rights to a file that its directories leave.
func effectiveRights(path string) (rights, error) {
	path, err := filepath.EvalSymlinks(path)
	if err != nil {
		return rights{}, err
	}
	r, err := rightsOf(path)
	for err == nil && path != filepath.Dir(path) {
		var dir rights
		path = filepath.Dir(path)
		dir, err = rightsOf(path)
		r = r.behind(dir)
	}
	return r, err
}

// copyRights lets exactly the users of the engine's socket use the socket at path. While the engine has no socket,
// the rights stay.
func copyRights(enginePath, path string) error {
	want, err := effectiveRights(enginePath)
	if enginePath == "" {
		want = rights{mode: 0o600}
	} else if err != nil {
		return nil
	}
	have, err := rightsOf(path)
	if err == nil && have != want {
		if err = os.Chmod(path, 0o600); err == nil { // the new group never has the old mode
			err = os.Chown(path, want.uid, want.gid)
		}
		if err == nil {
			err = os.Chmod(path, want.mode)
		}
	}
	if err != nil {
		return fmt.Errorf("give the socket the rights of the engine's: %w", err)
	}
	return nil
}
