package taskcmd

import (
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/orch-dev/orch/cmd/orch/internal/attach"
	"github.com/orch-dev/orch/cmd/orch/internal/cli"
	"github.com/orch-dev/orch/cmd/orch/internal/terminal"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/docker/localfiles"
	"github.com/orch-dev/orch/pkg/rpc"
	"github.com/orch-dev/orch/pkg/rpc/resume"
)

func NewCopyCommand(c *cli.Daemon) *cobra.Command {
	t := &transfer{Daemon: c}
	var index replicaIndex
	cmd := &cobra.Command{
		Use:   "cp [-aL] TASK|SERVICE:PATH|LOCAL|- TASK|SERVICE:PATH|LOCAL|-",
		Short: "Copy files between a task and this machine",
		Long: `Copy files and directories between a task and this machine: orch cp TASK:PATH LOCAL, or
orch cp LOCAL TASK:PATH. A service stands for one of its running tasks. "-" is a tar archive on
standard input or output. As with docker compose cp, copies belong to you here, and keep the numbers
of their user and group in the task. A directory is copied into an existing one, and "DIRECTORY/."
stands for its content.

Files can also be copied from a task that has exited by itself and was not replaced, such as a
finished job. Its node keeps the container for 24 hours: the newest 20, with 1 GB in all.`,
		Example: "  orch cp blog_web:/var/log/nginx ./logs\n  orch cp seed.sql blog_db:/tmp/",
		Args:    cli.ExactArgs(2, "a source and a destination, one of them TASK:PATH"),
		RunE: func(cmd *cobra.Command, args []string) error {
			from, source := splitRemote(args[0])
			to, destination := splitRemote(args[1])
			t.cmd, t.session = cmd, api.NewID(rand.Reader)
			switch {
			case from != "" && to != "":
				return errors.New("files can be copied between a task and this machine, not between tasks: copy them here first")
			case from != "":
				t.task = index.of(from)
				return incomplete(t.read(source, destination))
			case to != "":
				t.task = index.of(to)
				return incomplete(t.write(source, destination))
			}
			return errors.New("neither path is in a task: write one of them as TASK:PATH or SERVICE:PATH")
		},
	}
	cmd.Flags().BoolVarP(&t.owners, "archive", "a", false, "keep the numbers of users and groups; on this machine, this needs root")
	cmd.Flags().BoolVarP(&t.follow, "follow-link", "L", false, "copy what a symbolic link refers to, if the source is one")
	index.flag(cmd)
	return cmd
}

// incomplete explains a copy whose manager is gone. It is not repeated: once the destination exists, the same
// arguments may mean another place.
func incomplete(err error) error {
	if errors.Is(err, resume.ErrLost) {
		return fmt.Errorf("%w; the copy may be incomplete: check the destination, and copy again", err)
	}
	return err
}

// remoteReader reads the data of a stream, and marks a lost connection.
type remoteReader struct{ io.Reader }

func (r remoteReader) Read(p []byte) (int, error) {
	n, err := r.Reader.Read(p)
	return n, attach.Lost(err)
}

// splitRemote splits TASK:PATH. The task of a local path is empty.
func splitRemote(arg string) (task, path string) {
	task, path, remote := strings.Cut(arg, ":")
	if !remote || filepath.IsAbs(arg) || strings.HasPrefix(arg, ".") {
		return "", arg
	}
	return task, path
}

// transfer copies files.
type transfer struct {
	*cli.Daemon
	cmd            *cobra.Command
	task, session  string
	owners, follow bool
}

// open begins an action in the task.
func (t *transfer) open(action api.CopyAction, path string) (*rpc.Duplex, error) {
	client, err := t.Client()
	if err != nil {
		return nil, err
	}
	stream, _, err := attach.Open(t.cmd.Context(), client, &api.AttachRequest{
		Task: t.task, ID: t.session, Copy: &api.Copy{Path: path, Action: action, Owners: t.owners},
	}, func(string) {})
	return stream, err
}

// stat describes a path in the task.
func (t *transfer) stat(path string) (info api.PathInfo, err error) {
	stream, err := t.open(api.CopyStat, path)
	if err != nil {
		return info, err
	}
	defer stream.Close()
	return receiveInfo(stream)
}

func receiveInfo(stream *rpc.Duplex) (info api.PathInfo, err error) {
	f, err := stream.Receive()
	if err != nil {
		return info, attach.Lost(err)
	}
	err = json.Unmarshal(f.Data, &info)
	return info, err
}

// read copies from the task to this machine.
func (t *transfer) read(path, to string) error {
	if to == "-" && terminal.Is(t.cmd.OutOrStdout()) {
		return errors.New("an archive would disturb the terminal: redirect the output to a file or to tar")
	}
	asked := path
	if t.follow {
		info, err := t.stat(path)
		if err != nil {
			return err
		}
		path = info.Path
	}
	stream, err := t.open(api.CopyRead, path)
	if err != nil {
		return err
	}
	defer stream.Close()
	info, err := receiveInfo(stream)
	if err != nil {
		return err
	}
	if to == "-" {
		_, err := io.Copy(terminal.Unfiltered(t.cmd.OutOrStdout()), remoteReader{stream.Reader()})
		return err
	}
	omitted, err := localfiles.Unpack(remoteReader{stream.Reader()}, info, asked, to, t.owners)
	for _, name := range omitted {
		fmt.Fprintf(t.cmd.ErrOrStderr(), "warning: %s was left out: it is neither a file, nor a directory or link, or this system cannot create it\n", name)
	}
	return err
}

// write copies from this machine to the task.
func (t *transfer) write(from, path string) error {
	to, err := t.stat(path)
	if err != nil {
		return err
	}
	dir, content := to.Path, io.NopCloser(t.cmd.InOrStdin())
	if from != "-" {
		dir, content, err = localfiles.Pack(from, t.follow, to)
	} else if !to.Dir {
		err = fmt.Errorf("%s is no directory of the task: an archive needs one", path)
	}
	if err != nil {
		return err
	}
	defer content.Close()
	stream, err := t.open(api.CopyWrite, dir)
	if err != nil {
		return err
	}
	defer stream.Close()
	sent := make(chan error, 1)
	go func() {
		_, err := io.Copy(stream.Writer(api.FrameData), content)
		if err == nil {
			err = stream.Send(&rpc.Frame{Kind: api.FrameEnd})
		}
		if sent <- err; err != nil {
			stream.Close()
		}
	}()
	_, err = stream.Receive() // FrameExit
	select {
	case failed := <-sent:
		if failed != nil && !errors.Is(failed, io.EOF) { // with io.EOF, the task's node has sent the reason
			return failed
		}
	default:
	}
	return attach.Lost(err)
}
