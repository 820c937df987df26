package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/orch-dev/orch/tests/debian"
)

// packages are the engine's, and what it calls on some hosts.
var packages = []string{"docker.io", "iptables", "nftables", "apparmor", "procps", "base-files", "ca-certificates"}

// fetchRoot returns a directory with a release's engine and everything that it needs.
func fetchRoot(ctx context.Context, opt options) (string, error) {
	a := debian.Archive{Suite: opt.suite, Dir: filepath.Join(opt.cache, opt.suite)}
	return a.Root(), locked(a.Dir, func() error {
		// An older cache has the engine without nft.
		if _, err := os.Stat(filepath.Join(a.Root(), "usr/sbin/nft")); err == nil && !opt.refresh {
			return nil
		}
		fmt.Fprintf(os.Stderr, "downloading the Docker Engine of Debian %s\n", opt.suite)
		if err := a.Update(ctx); err != nil {
			return err
		}
		names, err := a.WithDependencies(ctx, packages...)
		if err != nil {
			return err
		}
		return a.Unpack(ctx, names, func(root string) error {
			// The package's script would choose between two kinds of iptables.
			sbin := filepath.Join(root, "usr/sbin")
			return errors.Join(os.Symlink("xtables-nft-multi", filepath.Join(sbin, "iptables")),
				os.Symlink("xtables-nft-multi", filepath.Join(sbin, "ip6tables")))
		})
	})
}
