package clustercmd

import (
	"fmt"
	"io"
	"os"
	"time"

	"github.com/spf13/cobra"

	"github.com/orch-dev/orch/cmd/orch/internal/cli"
	"github.com/orch-dev/orch/cmd/orch/internal/terminal"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/atomicfile"
	"github.com/orch-dev/orch/pkg/manager/statefile"
	"github.com/orch-dev/orch/pkg/rpc"
)

func newBackupCommand(c *cli.Daemon) *cobra.Command {
	return &cobra.Command{
		Use:   "backup FILE",
		Short: "Back up the cluster's state to a file, or to standard output (-)",
		Long: `Back up the cluster's state to a file, or to standard output (-): nodes, services, secrets,
configs, users and the certificate authority. Data in volumes is not included. The file is encrypted
with the key that orch cluster backup-key prints.

The backup has the leader's newest state. With --stale it has the state of the asked manager, which
works without a quorum.`,
		Example: "  orch cluster backup /backup/orch-$(date +%F)",
		Args:    cli.ExactArgs(1, "the name of a file, or - for standard output"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if !cmd.Flags().Changed("stale") {
				cmd.SetContext(rpc.WithRead(cmd.Context(), api.ReadConsistent))
				// The first backup creates the key. Without the key the backup is useless.
				key, err := cli.Call(cmd, c, api.CallBackupKey, &api.BackupKeyRequest{})
				if err != nil {
					return err
				}
				if key.Made {
					printBackupKey(cmd.ErrOrStderr(), key.Key)
					fmt.Fprintln(cmd.ErrOrStderr())
				}
			}
			if args[0] == "-" {
				_, err := copyBackup(cmd, c, terminal.ForContent(cmd.OutOrStdout()))
				return err
			}
			return writeBackup(cmd, c, args[0])
		},
	}
}

// writeBackup writes the file atomically, and checks it.
func writeBackup(cmd *cobra.Command, c *cli.Daemon, name string) error {
	var size int64
	err := atomicfile.Stream(name, atomicfile.Options{Sync: true}, func(file io.Writer) (err error) {
		size, err = copyBackup(cmd, c, file)
		return err
	})
	if err != nil {
		return fmt.Errorf("write the backup: %w", err)
	}
	head, err := checkBackup(name)
	if err != nil {
		return err
	}
	fmt.Fprintf(cmd.OutOrStdout(), "%s is a backup of cluster %s at index %d: %s. To restore it you need the key from `orch cluster backup-key`.\n",
		name, head.Cluster, head.Index, byteCount(size))
	return nil
}

// copyBackup copies the backup from a manager, and shows its progress.
func copyBackup(cmd *cobra.Command, c *cli.Daemon, to io.Writer) (int64, error) {
	client, err := c.Client()
	if err != nil {
		return 0, err
	}
	content, err := rpc.Download(cmd.Context(), client, api.CallBackup, &api.Empty{})
	if err != nil {
		return 0, err
	}
	defer content.Close()
	return io.Copy(to, &meter{Reader: content, out: cmd.ErrOrStderr()})
}

// meter shows on a terminal how much was read.
type meter struct {
	io.Reader
	out  io.Writer
	size int64
	last time.Time
}

func (m *meter) Read(p []byte) (int, error) {
	n, err := m.Reader.Read(p)
	m.size += int64(n)
	if done := err != nil; terminal.Redraws(m.out) && (done || time.Since(m.last) > cli.ProgressInterval) {
		m.last = time.Now()
		terminal.ShowLine(m.out, byteCount(m.size), done)
	}
	return n, err
}

func byteCount(n int64) string {
	if n < 1<<20 {
		return fmt.Sprintf("%d bytes", n)
	}
	return fmt.Sprintf("%.1f MiB", float64(n)/(1<<20))
}

// checkBackup refuses a file that is not a backup, or is damaged.
func checkBackup(name string) (statefile.Header, error) {
	f, err := os.Open(name)
	if err != nil {
		return statefile.Header{}, fmt.Errorf("read the backup: %w", err)
	}
	defer f.Close()
	head, err := statefile.Check(f)
	if err != nil {
		return head, fmt.Errorf("%s: %w", name, err)
	}
	return head, nil
}

func newBackupKeyCommand(c *cli.Daemon) *cobra.Command {
	return newKeyCommand("backup-key", "Print the key that decrypts the cluster's backups",
		"replace the key; existing backups still need the old one",
		printBackupKey, func(cmd *cobra.Command, rotate bool) (string, error) {
			res, err := cli.Call(cmd, c, api.CallBackupKey, &api.BackupKeyRequest{Rotate: rotate})
			return res.Key, err
		})
}

func printBackupKey(out io.Writer, key string) {
	fmt.Fprintf(out, "This key decrypts the cluster's backups:\n\n    %s\n\n", key)
	fmt.Fprintln(out, "Store the key apart from the backups and the managers: without it, no backup can be restored.")
}
