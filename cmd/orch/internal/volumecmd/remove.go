package volumecmd

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/orch-dev/orch/cmd/orch/internal/cli"
	"github.com/orch-dev/orch/cmd/orch/internal/terminal"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/overview"
)

func newRemoveCommand(c *cli.Daemon) *cobra.Command {
	var req api.RemoveVolumeRequest
	var plan cli.Plan
	cmd := cli.NewEachCommand("rm VOLUME...", "Delete volumes that no service uses, or old copies", volumeNames, func(cmd *cobra.Command, volume string) (string, error) {
		req.Volume = volume
		describe := func() (string, error) { return describeRemoval(cmd, c, &plan, &req) }
		goOn, err := consent(cmd, &plan, describe)
		if errors.Is(err, terminal.ErrDeclined) { // other volumes may be gone
			return "", fmt.Errorf("volume %s was not deleted", volume)
		}
		if !goOn {
			return "", err
		}
		res, err := cli.Call(cmd, c, api.CallRemoveVolume, &req)
		if err != nil {
			return "", err
		}
		cli.PrintWarnings(cmd, res.Warnings)
		var done []string
		if len(res.Nodes) > 0 {
			done = append(done, "removed from "+strings.Join(res.Nodes, ", "))
		}
		if res.Backups > 0 {
			done = append(done, overview.Counted(res.Backups, "backup")+" deleted")
		}
		if len(done) == 0 {
			done = []string{"no data was deleted"}
		}
		return volume + ": " + strings.Join(done, "; "), nil
	})
	cmd.Long = `Delete volumes with their data, on every node or on one. The command refuses to delete a copy that
a service uses. The volume's backups stay, unless you give --backups. It asks first on a terminal.`
	cmd.Example = `  orch volume rm blog_old
  orch volume rm blog_dbdata --node n2        # the old copy that a move has left there`
	cmd.Flags().StringVar(&req.Node, "node", "", "delete only the copy on this `NODE`")
	cmd.Flags().BoolVar(&req.Backups, "backups", false, "also delete the volume's backups")
	plan.Define(cmd)
	cli.DefineYes(cmd)
	return cmd
}

// describeRemoval says what a request would delete. It only reads.
func describeRemoval(cmd *cobra.Command, c *cli.Daemon, plan *cli.Plan, req *api.RemoveVolumeRequest) (string, error) {
	if req.Backups && req.Node != "" {
		return "", errors.New("backups belong to the volume, not to a node's copy: give --backups or --node")
	}
	list, err := cli.Call(cmd, c, api.CallVolumes, &api.VolumesRequest{Names: []string{req.Volume}})
	if err != nil {
		return "", err
	}
	if !plan.Only && !req.Backups { // the leader knows better what to refuse
		return req.Volume + ": to delete: the data on " + cmp.Or(req.Node, "every node"), nil
	}
	if req.Node != "" && !slices.ContainsFunc(list.Volumes, func(v api.VolumeEntry) bool { return v.Node == req.Node }) {
		return "", fmt.Errorf("no node with the hostname %s has the volume %s: `orch volume ls` lists the copies", req.Node, req.Volume)
	}
	var goes []string
	for _, v := range list.Volumes {
		switch {
		case v.Node == "" || req.Node != "" && v.Node != req.Node:
		case len(v.UsedBy) > 0:
			return "", fmt.Errorf("volume %s is used by %s: remove the service first", v.Name, strings.Join(v.UsedBy, ", "))
		default:
			goes = append(goes, "the data on "+v.Node)
			plan.Add("volume", v.Name, api.ActionRemoved, api.FieldChange{Field: "node", From: v.Node})
		}
	}
	if req.Backups {
		res, err := cli.Call(cmd, c, api.CallVolumeBackups, &api.VolumeRequest{Volume: req.Volume})
		if err != nil {
			return "", err
		}
		if all := res.Backups; len(all) > 0 {
			goes = append(goes, overview.Counted(len(all), "backup")+span(all[0].At, all[len(all)-1].At))
			plan.Add("volume", req.Volume, api.ActionRemoved, api.FieldChange{Field: "backups", From: fmt.Sprint(len(all))})
		}
	}
	return req.Volume + ": to delete: " + cmp.Or(strings.Join(goes, ", "), "nothing"), nil
}

// consent prints the text of describe for --plan, and before the question on a terminal. It reports whether the
// command goes on to delete.
func consent(cmd *cobra.Command, plan *cli.Plan, describe func() (string, error)) (bool, error) {
	if !plan.Only && !cli.Asks(cmd) {
		return true, nil
	}
	text, err := describe()
	if err != nil {
		return false, err
	}
	fmt.Fprintln(cmd.OutOrStdout(), text)
	if plan.Only {
		return false, nil
	}
	err = cli.Ask(cmd, "Continue?")
	return err == nil, err
}
