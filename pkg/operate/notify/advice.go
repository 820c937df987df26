package notify

import (
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/shell"
	"github.com/orch-dev/orch/pkg/operate/notify/send"
)

// replaceCommand returns the command that gives a target another URL, and keeps its settings. The target may be nil.
func replaceCommand(name string, t *send.Target) string {
	words := []string{"orch", "notify", "add", "--replace", name}
	if t == nil {
		return shell.Words(words)
	}
	if t.Type == api.NotifyHeartbeat {
		words = append(words, "--heartbeat")
	} else if t.Type != typeByURL(t.URL) {
		words = append(words, "--type", string(t.Type))
	}
	if t.Every != 0 && t.Every != api.DefaultHeartbeatEvery {
		words = append(words, "--every", t.Every.String())
	}
	if t.After != 0 && t.After != api.DefaultNotifyAfter {
		words = append(words, "--after", t.After.String())
	}
	if t.Deploys {
		words = append(words, "--deploys")
	}
	if t.CACert != "" {
		words = append(words, "--ca-cert", "FILE")
	}
	return shell.Words(words)
}

// typeByURL returns the type that a target gets without --type.
func typeByURL(url string) api.NotifyType {
	t := send.Target{URL: url}
	_ = t.Complete() // the URL was checked when it was stored
	return t.Type
}
