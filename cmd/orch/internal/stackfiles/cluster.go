package stackfiles

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/spf13/cobra"

	"github.com/orch-dev/orch/cmd/orch/internal/cli"
	"github.com/orch-dev/orch/cmd/orch/internal/contexts"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/shell"
)

// cluster is the cluster that a command has reached.
type cluster struct {
	*api.Info
	context string // empty for a daemon on this machine
}

// reach asks the daemon for its cluster, and refuses it if the files want another. wanted is a name, an ID or empty.
func reach(cmd *cobra.Command, c *cli.Daemon, wanted string) (*cluster, error) {
	info, err := cli.AskInfo(cmd, c)
	if err != nil {
		return nil, err
	}
	here := &cluster{Info: info}
	here.context, _, _ = c.ContextUser()
	switch wanted {
	case "", info.ClusterID, info.ClusterName:
		return here, nil
	}
	return nil, here.refuse(wanted)
}

// checkCluster is reach for a command that does not name its cluster.
func checkCluster(cmd *cobra.Command, c *cli.Daemon, wanted string) (err error) {
	if wanted != "" {
		_, err = reach(cmd, c, wanted)
	}
	return err
}

func (c *cluster) name() string { return cmp.Or(c.ClusterName, c.ClusterID) }

// way says how the command has reached the cluster.
func (c *cluster) way() string {
	switch c.context {
	case "":
		return "the node " + c.Node.Hostname
	case contexts.FromVariable:
		return contexts.Variable
	}
	return "the context " + c.context
}

// announce prints one line. A node without a cluster prints none: the command's next call fails.
func (c *cluster) announce(w io.Writer) {
	if c.ClusterID != "" {
		fmt.Fprintf(w, "Cluster %s, through %s\n", c.name(), c.way())
	}
}

func (c *cluster) refuse(wanted string) error {
	text := fmt.Sprintf("the compose file is for the cluster %s (x-orch.cluster), but %s ", wanted, c.way())
	if c.Nodes == 0 { // as on a node that is locked, or in no cluster
		return errors.New(text + "cannot tell its cluster's name now: see `orch info`")
	}
	text += "belongs to the cluster " + c.name() + ".\n"
	if c.context == contexts.FromVariable {
		text += fmt.Sprintf("To reach %s, set %s to an access file of that cluster.", wanted, contexts.Variable)
	} else {
		text += fmt.Sprintf("To reach %s, give --context with one of its contexts (see `orch context ls`), or run the command on one of its managers.", wanted)
	}
	if c.ClusterName == "" {
		return fmt.Errorf("%s\nThis cluster has no name yet. Only if it is %s, name it as an admin: `orch cluster update --name %[2]s`", text, shell.Word(wanted))
	}
	return fmt.Errorf("%s\nIf the file is meant for %s, correct its x-orch.cluster", text, c.ClusterName)
}

// checkChoice refuses the variables of an env file if they choose another daemon than the command has. The file cannot
// choose: most commands read no env file, so the commands after a deploy would go to another cluster.
func checkChoice(c *cli.Daemon, vars map[string]string, file string) error {
	if _, err := c.Client(); err != nil {
		return nil // the command's first call repeats the error, after those of the files
	}
	context, _, _ := c.ContextUser()
	inUse := map[string]string{cli.ContextVariable: cmp.Or(context, contexts.Local)}
	switch context {
	case "":
		inUse[cli.HostVariable] = cmp.Or(c.Host, os.Getenv(cli.HostVariable), "unix://"+c.LocalSocket)
	case contexts.FromVariable:
		inUse[contexts.Variable] = os.Getenv(contexts.Variable)
	}
	for _, name := range []string{cli.ContextVariable, cli.HostVariable, contexts.Variable} {
		if vars[name] == "" || vars[name] == inUse[name] {
			continue
		}
		setting, do := name, "export the variable" // an access file is a password
		if name == cli.ContextVariable {
			setting, do = name+"="+vars[name], "give --context "+shell.Word(vars[name])
		}
		return fmt.Errorf("%s sets %s, but an env file does not choose the cluster, and this command uses the context %s.\n"+
			"Either %s, or remove the line, and tie the compose file to its cluster with x-orch: {cluster: NAME}", file, setting, inUse[cli.ContextVariable], do)
	}
	return nil
}
