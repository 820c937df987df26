package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/node"
	"github.com/orch-dev/orch/pkg/rpc"
)

const (
	hostVariable    = "ORCH_HOST"
	contextVariable = "ORCH_CONTEXT"
)

// cli is the daemon that a command line talks to: one on this machine, or a manager of the
// cluster that a context names.
type cli struct {
	host, context string // values of the flags
	client        *rpc.Client
	opened        *openContext // nil without a context
}

// define adds the flags that all commands have.
func (c *cli) define(root *cobra.Command) {
	f := root.PersistentFlags()
	f.StringVarP(&c.host, "host", "H", "", "socket of a daemon on this machine, `unix://PATH` (or "+hostVariable+")")
	f.StringVar(&c.context, "context", "", "`name` of the context to use, see orch context (or "+contextVariable+")")
	consistent := f.Bool("consistent", false, "read the newest state, after the leader has confirmed that it still leads")
	stale := f.Bool("stale", false, "read the asked manager's state, which needs no leader")
	root.MarkFlagsMutuallyExclusive("host", "context")
	root.MarkFlagsMutuallyExclusive("consistent", "stale")
	root.PersistentPreRun = func(cmd *cobra.Command, _ []string) {
		switch {
		case *consistent:
			cmd.SetContext(rpc.WithRead(cmd.Context(), api.ReadConsistent))
		case *stale:
			cmd.SetContext(rpc.WithRead(cmd.Context(), api.ReadStale))
		}
	}
	root.PersistentPostRun = func(cmd *cobra.Command, _ []string) { c.close(cmd.Context(), cmd.ErrOrStderr()) }
}

// daemon returns the client, which is made at the first call.
func (c *cli) daemon() (*rpc.Client, error) {
	if c.client != nil {
		return c.client, nil
	}
	host := c.host
	if host == "" && c.context == "" {
		host = os.Getenv(hostVariable)
	}
	if host != "" {
		socket, ok := strings.CutPrefix(host, "unix://")
		if !ok {
			return nil, fmt.Errorf("--host %q: give unix://PATH, the socket of a daemon on this machine; for another machine see `orch context`", host)
		}
		c.client = rpc.NewLocalClient(socket)
		return c.client, nil
	}
	store, noHome := homeContexts()
	name, err := c.contextName(store)
	switch {
	case err != nil:
		return nil, err
	case name == localContext:
		c.client = rpc.NewLocalClient(localSocket)
		return c.client, nil
	case noHome != nil:
		return nil, noHome
	}
	if c.opened, err = store.open(name); err != nil {
		return nil, err
	}
	c.client = c.opened.client.Client
	return c.client, nil
}

const localSocket = node.DefaultRunDir + "/" + node.SocketName

// contextName returns the context to use. A nil store has none but the local one.
func (c *cli) contextName(store *contexts) (string, error) {
	if c.context != "" {
		return c.context, nil
	}
	if name := os.Getenv(contextVariable); name != "" {
		return name, nil
	}
	if store == nil {
		return localContext, nil
	}
	return store.current()
}

// remote reports whether the daemon is on another machine.
func (c *cli) remote() (bool, error) {
	_, err := c.daemon()
	return c.opened != nil, err
}

// close renews the context's certificate if that is due, also after a command that ends by an interrupt.
func (c *cli) close(ctx context.Context, errOut io.Writer) {
	if c.opened == nil {
		return
	}
	if err := c.opened.renew(context.WithoutCancel(ctx)); err != nil {
		fmt.Fprintln(errOut, "orch: warning:", err)
	}
}
