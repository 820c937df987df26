package packages

import (
	"bytes"
	"context"
	"fmt"
	"strings"

	"github.com/orch-dev/orch/cmd/orch/internal/remote"
	"github.com/orch-dev/orch/pkg/base/shell"
)

// AptGet runs apt-get without questions. It waits for another installation, keeps changed configuration files, and
// keeps needrestart from restarting other services.
const AptGet = "DEBIAN_FRONTEND=noninteractive NEEDRESTART_SUSPEND=1 apt-get -qy -o DPkg::Lock::Timeout=600 " +
	"-o Dpkg::Options::=--force-confdef -o Dpkg::Options::=--force-confold"

// Install installs a package on a machine, in place of any other version. A daemon that runs is restarted. Once the
// package has arrived, the installation continues even if the connection breaks.
func Install(ctx context.Context, host *remote.Host, f *File) error {
	dir, err := Upload(ctx, host, f)
	if err != nil {
		return err
	}
	return host.RunToEnd(ctx, "trap "+shell.Quote("rm -rf "+shell.Quote(dir))+" EXIT\n"+f.InstallScript(dir))
}

// Upload copies a package into a new directory of a machine, which the caller must remove. A copy that breaks off
// leaves nothing.
func Upload(ctx context.Context, host *remote.Host, f *File) (dir string, err error) {
	dir, err = host.Run(ctx, fmt.Sprintf(`dir=$(mktemp -d /var/tmp/orch-package.XXXXXX)
if ! { `+remote.CopyInput+` >"$dir"/%[1]s && echo %[2]s "$dir"/%[1]s | sha256sum -c --status; }; then
	rm -r "$dir"
	echo "the package did not arrive whole in /var/tmp" >&2
	exit 1
fi
chmod 755 "$dir" # apt reads as a user of its own
echo "$dir"`, shell.Quote(f.Name), checksum(f.Content)), bytes.NewReader(f.Content))
	return strings.TrimSpace(dir), err
}

// InstallScript returns the commands that install the package from the directory of Upload.
func (f *File) InstallScript(dir string) string {
	file := shell.Quote(dir + "/" + f.Name)
	switch f.Format {
	case Deb:
		return AptGet + " install --reinstall --allow-downgrades --no-install-recommends " + file
	case RPM: // the package has no signature, which rpm demands from Fedora 45 on
		return "rpm --upgrade --nosignature --oldpackage --replacepkgs " + file
	}
	return fmt.Sprintf("tar -xzf %s -C %s --strip-components=1\nsh %[2]s/install.sh %[2]s/orch", file, shell.Quote(dir))
}
