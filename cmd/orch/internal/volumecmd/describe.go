package volumecmd

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/orch-dev/orch/cmd/orch/internal/humanize"
	"github.com/orch-dev/orch/cmd/orch/internal/lists"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/shell"
	"github.com/orch-dev/orch/pkg/plan/overview"
)

// describe says what a transfer will do.
func describe(out io.Writer, t *api.Transfer) {
	if running(t) {
		fmt.Fprintf(out, "This %s is running already:\n", nounOf(t))
	}
	if t.Stack != nil {
		describeStack(out, t)
		return
	}
	for _, v := range t.Volumes {
		switch b := v.Backup; {
		case b != nil:
			fmt.Fprintf(out, "%s: restore on %s from backup %s of %s (%s; %s, %s). Writes since then are not in it.\n",
				v.Name, t.ToName, humanize.ShortID(b.ID), timeOf(b), ago(b.At), contentOf(b), backupSize(b))
		case t.Kind == api.TransferMove || v.Moved || v.Mirrored:
			fmt.Fprintf(out, "%s: move%s to %s.\n", v.Name, prefixed(" from ", v.FromName), t.ToName)
		case v.Staged != "":
			fmt.Fprintf(out, "%s: use the content of %s on %s. Writes since that was put aside are not in it.\n", v.Name, v.Staged, t.ToName)
		default:
			fmt.Fprintf(out, "%s: use the copy on %s. Writes since that copy was last used are not in it.\n", v.Name, t.ToName)
		}
	}
	inUse := slices.ContainsFunc(t.Volumes, func(v api.TransferVolume) bool { return v.From != "" && !v.Lost })
	switch services := overview.Enumerate(t.Services, "and"); {
	case len(t.Services) == 0:
	case inUse:
		fmt.Fprintf(out, "Tasks of %s stop for the last step, and then start on %s.\n", services, t.ToName)
	default:
		fmt.Fprintf(out, "Tasks of %s then start on %s.\n", services, t.ToName)
	}
}

// describeStack says what the restore of a stack will do. Each line has the source on the left.
func describeStack(out io.Writer, t *api.Transfer) {
	stack := t.Stack
	fmt.Fprintf(out, "Stack %s gets the data of %s, which does not change:\n", stack.Into, sourceOf(stack))
	for _, v := range t.Volumes {
		if b := v.Backup; b != nil {
			fmt.Fprintf(out, "  %s -> %s on %s: backup %s of %s (%s; %s, %s)\n",
				b.Volume, v.Name, t.TargetName(v), humanize.ShortID(b.ID), timeOf(b), ago(b.At), contentOf(b), backupSize(b))
		} else {
			fmt.Fprintf(out, "  %s moves along to %s\n", v.Name, t.TargetName(v))
		}
	}
	if len(stack.LeftOut) > 0 {
		fmt.Fprintf(out, "Left out: %s.\n", strings.Join(stack.LeftOut, ", "))
	}
	fmt.Fprintf(out, "All tasks of %s stop for the last step. Its databases get the passwords of the backups.\n", stack.Into)
	if len(stack.Migrations) > 0 {
		fmt.Fprintf(out, "Then these migrations run again, before the services that wait for them: %s.\n", strings.Join(stack.Migrations, ", "))
	}
}

// sourceOf names the stack whose backups a restore reads.
func sourceOf(stack *api.StackTransfer) string {
	if stack.Cluster != "" {
		return fmt.Sprintf("stack %s of another cluster (%s)", stack.From, humanize.ShortID(stack.Cluster))
	}
	return "stack " + stack.From
}

// summarize says what a transfer has done, and where the previous content is.
func summarize(out io.Writer, t *api.Transfer) {
	for _, v := range t.Volumes {
		to, hostname := t.TargetOf(v), t.TargetName(v)
		if v.Backup != nil {
			fmt.Fprintf(out, "%s is restored on %s, as of %s.\n", v.Name, hostname, timeOf(v.Backup))
		} else {
			fmt.Fprintf(out, "%s is now on %s.\n", v.Name, hostname)
		}
		if v.Kept != "" && v.From != "" && v.From != to {
			fmt.Fprintf(out, "  %[1]s had an old copy from an earlier time, which is now the volume %[2]s.\n    delete it:     orch volume rm %[2]s\n", hostname, shell.Word(v.Kept))
		} else if v.Kept != "" {
			fmt.Fprintf(out, "  Its previous content on %[1]s is in the volume %[3]s.\n    return to it:  orch volume use %[2]s --content %[3]s\n    delete it:     orch volume rm %[3]s\n",
				hostname, shell.Word(v.Name), shell.Word(v.Kept))
		}
		if v.InMirror && !v.Mirrored && v.From != to {
			fmt.Fprintf(out, "  The copies of its previous mirror become volumes called %s_mirror-DATE, until you remove them.\n", v.Name)
		} else if v.From != "" && v.From != to && !v.Mirrored {
			later := ""
			if v.Lost {
				later = " If that node comes back:"
			}
			fmt.Fprintf(out, "  Its old copy stays on %[1]s, where no task uses it.%[3]s\n    return to it:  orch volume use %[2]s --node %[1]s\n    delete it:     orch volume rm %[2]s --node %[1]s\n",
				shell.Word(v.FromName), shell.Word(v.Name), later)
		}
	}
	if !t.Started.IsZero() && t.Ended.After(t.Started) {
		fmt.Fprintf(out, "The %s took %s.\n", nounOf(t), t.Ended.Sub(t.Started).Round(100*time.Millisecond))
	}
}

// whileRunning says what a user can do about a running transfer.
func whileRunning(t *api.Transfer) string {
	return fmt.Sprintf("Repeat the command to follow it, or end it with `orch volume cancel %s`.", shell.Word(t.Volumes[0].Name))
}

// unchanged ends a sentence about a failed transfer. The leader warns if such a transfer has changed a volume.
func unchanged(warnings []string) string {
	if len(warnings) > 0 {
		return ""
	}
	return ", and no volume was changed"
}

func nounOf(t *api.Transfer) string {
	if t.Kind == api.TransferUse {
		return "switch"
	}
	return string(t.Kind)
}

func namesOf(t *api.Transfer) string {
	return lists.Join(t.Volumes, func(v *api.TransferVolume) string { return v.Name })
}

// prefixed returns "" for an empty text.
func prefixed(prefix, text string) string {
	if text == "" {
		return ""
	}
	return prefix + text
}

// backupSize is unknown for an imported backup that an old restic has made.
func backupSize(b *api.VolumeBackup) string {
	if b.Imported && b.Bytes == 0 {
		return "size unknown"
	}
	return overview.Bytes(b.Bytes)
}
