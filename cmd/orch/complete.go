package main

import (
	"context"
	"regexp"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/orch-dev/orch/cmd/orch/internal/cli"
	"github.com/orch-dev/orch/cmd/orch/internal/contexts"
	"github.com/orch-dev/orch/cmd/orch/internal/filter"
	"github.com/orch-dev/orch/cmd/orch/internal/jobcmd"
	"github.com/orch-dev/orch/cmd/orch/internal/lists"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/overview"
	"github.com/orch-dev/orch/pkg/rpc"
)

// completionPatience is how long the shell waits for names from the cluster.
var completionPatience = 2 * time.Second

// existing has a function for each argument word of Use lines, such as SERVICE. The function lists the
// names of existing objects.
var existing = map[string]func(cmd *cobra.Command, c *cli.Daemon) ([]string, error){
	"NODE":    listed(api.CallNodes, func(l *api.NodeList) []api.NodeEntry { return l.Nodes }, func(e *api.NodeEntry) string { return e.Hostname }),
	"SERVICE": listed(api.CallServices, func(l *api.ServiceList) []api.ServiceEntry { return l.Services }, func(e *api.ServiceEntry) string { return e.Spec.Name }),
	"JOB": func(cmd *cobra.Command, c *cli.Daemon) ([]string, error) {
		list, err := jobcmd.List(cmd, c, "")
		return lists.Map(list, func(s *api.ServiceEntry) string { return s.Spec.Name }), err
	},
	"TASK":    listed(api.CallTasks, func(l *api.TaskList) []api.TaskEntry { return l.Tasks }, overview.TaskName),
	"STACK":   listed(api.CallStacks, func(l *api.StackList) []api.StackEntry { return l.Stacks }, func(e *api.StackEntry) string { return e.Name }),
	"NETWORK": listed(api.CallNetworks, func(l *api.NetworkList) []api.NetworkEntry { return l.Networks }, func(e *api.NetworkEntry) string { return e.Name }),
	"SECRET":  existingFiles(api.ClassSecret),
	"CONFIG":  existingFiles(api.ClassConfig),
	"VOLUME": func(cmd *cobra.Command, c *cli.Daemon) (names []string, _ error) {
		list, err := cli.Nodes(cmd, c)
		for _, n := range list {
			names = append(append(names, n.Info.Volumes...), n.Info.SharedVolumes...)
		}
		known, _ := cli.Call(cmd, c, api.CallVolumes, &api.VolumesRequest{}) // also lost ones; needs a leader
		return append(names, lists.Map(known.Volumes, func(v *api.VolumeEntry) string { return v.Name })...), err
	},
	"STORE":  listed(api.CallStores, func(l *api.StoreList) []api.StoreEntry { return l.Stores }, func(e *api.StoreEntry) string { return e.Name }),
	"TARGET": listed(api.CallNotifyTargets, func(l *api.NotifyList) []api.NotifyEntry { return l.Targets }, func(e *api.NotifyEntry) string { return e.Name }),
	"LIST":   listed(api.CallLists, func(l *api.ListEntries) []api.ListEntry { return l.Lists }, func(e *api.ListEntry) string { return string(e.Name) }),
	"USER":   listed(api.CallUsers, func(l *api.UserList) []api.User { return l.Users }, func(e *api.User) string { return e.Name }),
	"CONTEXT": func(*cobra.Command, *cli.Daemon) ([]string, error) {
		store, err := contexts.Home()
		if err != nil {
			return nil, err
		}
		names, err := store.Names()
		return append(names, contexts.Local), err
	},
}

// listed returns a function for existing, from a procedure that lists all objects if its request is empty.
func listed[Req, Res, T any](call api.UnaryCall[Req, Res], entries func(*Res) []T, name func(*T) string) func(*cobra.Command, *cli.Daemon) ([]string, error) {
	return func(cmd *cobra.Command, c *cli.Daemon) ([]string, error) {
		res, err := cli.Call(cmd, c, call, new(Req))
		return lists.Map(entries(res), name), err
	}
}

func existingFiles(class api.FileClass) func(*cobra.Command, *cli.Daemon) ([]string, error) {
	return func(cmd *cobra.Command, c *cli.Daemon) ([]string, error) {
		res, err := cli.Call(cmd, c, api.CallFiles, &api.FilesRequest{Class: class})
		return lists.Map(res.Files, func(f *api.FileEntry) string { return f.Name }), err
	}
}

// completeArguments makes the shell complete the arguments of a command and of its subcommands,
// as their Use lines describe them.
func completeArguments(cmd *cobra.Command, c *cli.Daemon) {
	if !cmd.HasParent() {
		completeFlag(cmd, c, "context", "CONTEXT")
	}
	for _, sub := range cmd.Commands() {
		completeArguments(sub, c)
	}
	if cmd.ValidArgs != nil || cmd.HasSubCommands() {
		return
	}
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		if word := flagValues[f.Name]; word != "" {
			completeFlag(cmd, c, f.Name, word)
		} else if word, _ := pflag.UnquoteUsage(f); existing[word] != nil {
			completeFlag(cmd, c, f.Name, word)
		} else if choices := flagChoices[f.Name]; choices != nil {
			_ = cmd.RegisterFlagCompletionFunc(f.Name, cobra.FixedCompletions(choices, cobra.ShellCompDirectiveNoFileComp)) // the flag exists
		}
	})
	if f := cmd.Flags().Lookup("filter"); f != nil {
		completeFilter(cmd, c, f)
	}
	words := argumentsOf(cmd.Use)
	cmd.ValidArgsFunction = func(cmd *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
		switch {
		case len(args) < len(words):
			return complete(cmd, c, args, words[len(args)])
		case len(words) > 0 && strings.HasSuffix(strings.Trim(words[len(words)-1], "[]"), "..."):
			return complete(cmd, c, args, words[len(words)-1])
		}
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
}

// completeFlag makes the shell complete the value of a flag like an argument with this word.
func completeFlag(cmd *cobra.Command, c *cli.Daemon, flag, word string) {
	err := cmd.RegisterFlagCompletionFunc(flag, func(cmd *cobra.Command, _ []string, _ string) ([]string, cobra.ShellCompDirective) {
		return complete(cmd, c, nil, word)
	})
	if err != nil {
		panic(err) // there is no such flag
	}
}

// flagChoices has the values of flags that have few.
var flagChoices = map[string][]string{
	"availability":   lists.Texts(api.AvailabilityActive, api.AvailabilityPause, api.AvailabilityDrain),
	"http-authority": {"letsencrypt", "staging", "cluster"},
	"endpoint-mode":  lists.Texts(api.EndpointVIP, api.EndpointDNSRR),
	"mode":           lists.Texts(api.ModeReplicated, api.ModeGlobal, api.ModeReplicatedJob, api.ModeGlobalJob),
	"update-order":   lists.Texts(api.StopFirst, api.StartFirst), "rollback-order": lists.Texts(api.StopFirst, api.StartFirst),
	"update-failure-action":   lists.Texts(api.FailurePause, api.FailureContinue, api.FailureRollback),
	"rollback-failure-action": lists.Texts(api.FailurePause, api.FailureContinue),
	"restart-condition":       lists.Texts(api.RestartAny, api.RestartOnFailure, api.RestartNone),
}

// completeFilter makes the shell complete KEY=VALUE. Keys that are called like a kind of object have
// the names of existing objects.
func completeFilter(cmd *cobra.Command, c *cli.Daemon, f *pflag.Flag) {
	_ = cmd.RegisterFlagCompletionFunc(f.Name, func(cmd *cobra.Command, _ []string, typed string) ([]string, cobra.ShellCompDirective) {
		key, _, valued := strings.Cut(typed, "=")
		if word := flagValues[key]; valued && word != "" {
			names, directive := complete(cmd, c, nil, word)
			return lists.Map(names, func(name *string) string { return key + "=" + *name }), directive
		}
		return f.Annotations[filter.Choices], cobra.ShellCompDirectiveNoFileComp | cobra.ShellCompDirectiveNoSpace
	}) // the flag exists
}

// flagValues says which existing names are values of a flag, as a word of Use lines.
var flagValues = map[string]string{
	"node": "NODE", "service": "SERVICE", "stack": "STACK", "task": "TASK", "network": "NETWORK", "secret": "SECRET", "config": "CONFIG",
	"network-add": "NETWORK", "network-rm": "NETWORK", "secret-add": "SECRET", "secret-rm": "SECRET", "config-add": "CONFIG", "config-rm": "CONFIG",
}

var optionalFlag = regexp.MustCompile(`\[-[^]]*\]|--.*`)

// argumentsOf returns the words for a command's arguments, without its name, flags and brackets.
func argumentsOf(use string) []string {
	words := strings.Fields(optionalFlag.ReplaceAllString(use, ""))[1:]
	return lists.Map(words, func(word *string) string { return strings.Trim(*word, "[]") })
}

// complete returns the possible values of an argument. If no daemon answers, it returns none, and no
// error: a message would disturb the user's typing.
func complete(cmd *cobra.Command, c *cli.Daemon, args []string, word string) ([]string, cobra.ShellCompDirective) {
	word = strings.TrimSuffix(word, "...")
	if word == "FILE" {
		return nil, cobra.ShellCompDirectiveDefault
	}
	ctx, cancel := context.WithTimeout(rpc.WithRead(cmd.Context(), api.ReadStale), completionPatience)
	defer cancel()
	cmd.SetContext(ctx)
	directive, suffix := cobra.ShellCompDirectiveNoFileComp, ""
	if kind, _, ok := strings.Cut(word, "="); ok {
		word, suffix = kind, "="
		directive |= cobra.ShellCompDirectiveNoSpace
	}
	var names []string
	for kind := range strings.SplitSeq(word, "|") {
		if list := existing[kind]; list != nil {
			found, _ := list(cmd, c) // of the other kinds there may be some
			names = append(names, found...)
		}
	}
	return lists.Map(lists.Without(lists.Union(names), args), func(name *string) string { return *name + suffix }), directive
}
