package tree

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/hostneeds"

	"github.com/orch-dev/orch/pkg/base/priority"
)

// Send runs an rsync client, and Receive runs an rsync server. Each side has a fixed command line and a jail. The
// stream has the list of suspects, patches, a byte that says whether to make holes, and then rsync's protocol.

// rsyncOptions are for both sides. The modify window compares nanoseconds. The timeout ends a sender that has opened
// a FIFO, because a container has put one in place of a file.
//
// The receiver keeps its own SELinux labels: nobody may remove one, and the engine sets them when it mounts a volume.
// Any filter for attributes replaces rsync's own, which leaves system.* to -A.
var rsyncOptions = []string{"-aHAX", "--numeric-ids", "--delete", "--inplace", "--modify-window=-1", "--timeout=600",
	"--filter=-x security.selinux", "--filter=-x system.*"}

const (
	// rsyncShell stands in for ssh. It connects the client to descriptors 3 and 4, and ends with the server's output.
	rsyncShell = `/bin/sh -c '` + chooseCopy + `; exec 5<&0; $copy <&5 >&4 & exec $copy <&3'`
	// chooseCopy sets $copy to a program that passes each piece of its input on at once. No single program does that in
	// all versions of uutils. In 0.8 (Ubuntu 26.04), cat splices from the socket to the pipe, which stays locked while that
	// call waits, and tee ends after a short read. Up to 0.5, dd holds back an incomplete line, and so does tee in 0.0.30.
	// The cat of those versions is safe, because it splices to a pipe of its own. orch cannot do the job itself, because
	// the jail has no /proc, and the kernel cannot mount a program whose file an upgrade has replaced.
	chooseCopy = `case $(dd --version 2>&1) in *" 0."[0-5].*) copy=cat ;; *) copy="dd bs=65536 status=none" ;; esac`
	// rsyncAbilities tells the server what every client since rsync 3.2.0 can do.
	rsyncAbilities = "-e.iLsfxCIv"

	withoutHoles, withHoles byte = 'd', 's'
)

// ErrIncomplete means that rsync ran to its end, but skipped files. Files that change meanwhile cause this.
var ErrIncomplete = errors.New("some files were not copied")

// CheckRsync fails with api.CodeConflict unless the machine has a suitable rsync.
func CheckRsync(ctx context.Context) error {
	out, err := command(ctx, "rsync", "--version").Output()
	if errors.Is(err, exec.ErrNotFound) {
		return api.Errorf(api.CodeConflict, "rsync is not installed; install the package rsync, which copies volumes between nodes")
	} else if err != nil {
		return fmt.Errorf("run rsync --version: %w", err)
	}
	var version hostneeds.Version
	if _, err := fmt.Sscanf(string(out), "rsync version %d.%d", &version.Major, &version.Minor); err == nil && version.Before(hostneeds.Rsync) {
		return api.Errorf(api.CodeConflict, "rsync %s is too old to copy volumes; install version %s or newer", version, hostneeds.Rsync)
	}
	return nil
}

// Send copies dir to a peer that runs Receive. It needs root. In must end after the peer's Receive has returned, and
// may still be read after Send has returned.
//
// The copy is exact for every file that does not change meanwhile. With a Baseline, no file may shrink meanwhile.
// The result is the Baseline for the next copy, also with ErrIncomplete. The caller sets its Since.
func Send(ctx context.Context, dir string, previous Baseline, urgent bool, in io.Reader, out io.Writer) (Baseline, error) {
	list := bufio.NewWriterSize(out, 32<<10)
	found, err := listSuspects(ctx, dir, previous, list)
	if err != nil {
		return Baseline{}, err
	}
	buffered := bufio.NewReader(in)
	if err := sendPatches(dir, found.large, buffered, list); err != nil {
		return Baseline{}, err
	}
	mode := withoutHoles
	if found.holes {
		mode = withHoles
	}
	if err := errors.Join(list.WriteByte(mode), list.Flush()); err != nil {
		return Baseline{}, err
	}
	cmd := rsync(ctx, "--blocking-io", "--rsh", rsyncShell, jailed+"/", "peer:")
	_, err = connect(buffered, out, func(input, output *os.File) error {
		cmd.ExtraFiles = []*os.File{input, output}
		return runJailed(cmd, dir, false, levelOf(urgent))
	})
	return Baseline{places: found.places}, rsyncError(err)
}

// Receive makes dir equal to the tree of a peer that runs Send. It needs root. It calls finished when it has written
// everything to out, and then waits for the end of in. An error of in is the peer's, and is part of the result.
func Receive(ctx context.Context, dir string, urgent bool, in io.Reader, out io.Writer, finished func()) error {
	buffered := bufio.NewReaderSize(in, 32<<10)
	if err := eachPath(dir, buffered, distrust); err != nil {
		return err
	}
	if err := eachPath(dir, buffered, func(root *os.Root, path string) error { return receivePatch(root, path, buffered, out) }); err != nil {
		return err
	}
	mode, err := buffered.ReadByte()
	if err != nil {
		return err
	}
	args := []string{"--server", rsyncAbilities}
	if mode == withHoles { // only then, because rsync writes such files in pieces of 1 KiB
		args = append(args, "--sparse")
	}
	cmd := rsync(ctx, append(args, ".", jailed+"/")...)
	inputEnd, err := connect(buffered, out, func(input, output *os.File) error {
		cmd.Stdin, cmd.Stdout = input, output
		return runJailed(cmd, dir, true, levelOf(urgent))
	})
	finished()
	if peerErr := <-inputEnd; peerErr != nil {
		if err == nil {
			return peerErr
		}
		return fmt.Errorf("%w; the receiver says: %v", peerErr, err)
	}
	return rsyncError(err)
}

// levelOf returns the priority of a Send or a Receive. Stopped tasks wait for an urgent one. Other copies yield to tasks.
func levelOf(urgent bool) priority.Level {
	if urgent {
		return priority.Urgent
	}
	return priority.Background
}

func rsync(ctx context.Context, args ...string) *exec.Cmd {
	return command(ctx, "rsync", slices.Concat(rsyncOptions, args)...)
}

func rsyncError(err error) error {
	const partial, vanished = 23, 24
	if exit, ok := errors.AsType[*exec.ExitError](err); ok && (exit.ExitCode() == partial || exit.ExitCode() == vanished) {
		return fmt.Errorf("%w: %v", ErrIncomplete, err)
	}
	return err
}

// connect calls program with pipes from in and to out, and returns when the output is written. In is read to its end
// even after that; the channel then gets its error.
func connect(in io.Reader, out io.Writer, program func(input, output *os.File) error) (<-chan error, error) {
	inputEnd := make(chan error, 1)
	input, feed, inputErr := os.Pipe()
	drain, output, outputErr := os.Pipe()
	if err := errors.Join(inputErr, outputErr); err != nil {
		for _, f := range []*os.File{input, feed, drain, output} {
			_ = f.Close()
		}
		close(inputEnd)
		return inputEnd, err
	}
	go func() {
		_, err := io.Copy(lenient{feed}, in)
		_ = feed.Close()
		inputEnd <- err
	}()
	drained := make(chan struct{})
	go func() {
		defer close(drained)
		_, _ = io.Copy(out, drain) // the program fails when its pipe closes
		_ = drain.Close()
	}()
	err := program(input, output)
	_, _ = input.Close(), output.Close()
	<-drained
	return inputEnd, err
}

// lenient drops the data that a program no longer reads.
type lenient struct{ to io.Writer }

func (l lenient) Write(p []byte) (int, error) {
	_, _ = l.to.Write(p)
	return len(p), nil
}
