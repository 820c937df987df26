package docker

import (
	"context"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/client"

	"github.com/orch-dev/orch/pkg/api"
)

// addSecretVariables adds the secrets that are variables to a container's environment. PlaceFiles has stored them.
// The engine keeps them with the container, so restarts, healthchecks, hooks and other commands have them too.
func (c *Config) addSecretVariables(t *api.Task, cfg *container.Config) error {
	cfg.Env = slices.Clip(cfg.Env)
	for i, ref := range t.Spec.Files {
		if !ref.IsVariable() {
			continue
		}
		content, err := os.ReadFile(c.filePath(t.ID, i))
		if err != nil {
			return fmt.Errorf("read the secret %s for the variable %s: %w", ref.Name, ref.Variable, err)
		}
		value, err := ref.Value(content)
		if err != nil {
			return err
		}
		cfg.Env = append(cfg.Env, ref.Variable+"="+value)
	}
	return nil
}

// secretValues returns the values of a container's secret variables. cfg may be nil.
func secretValues(cfg *container.Config) api.SecretValues {
	if cfg == nil {
		return ""
	}
	names := strings.Fields(cfg.Labels[api.LabelSecretVariables])
	var values []string
	for _, variable := range cfg.Env {
		if name, value, _ := strings.Cut(variable, "="); slices.Contains(names, name) {
			values = append(values, value)
		}
	}
	return api.NewSecretValues(values)
}

// secretValuesOf is secretValues for a container's name or ID.
func (e *Engine) secretValuesOf(ctx context.Context, container string) (api.SecretValues, error) {
	res, err := e.cli().ContainerInspect(ctx, container, client.ContainerInspectOptions{})
	return secretValues(res.Container.Config), err
}

// quoter receives a command's errors to quote them in a message, as that of a failed dump.
type quoter interface{ HideSecrets(api.SecretValues) }

// tellSecrets gives a container's secret values to the receiver of a command's errors, if that is a quoter.
func (e *Engine) tellSecrets(ctx context.Context, container string, receiver io.Writer) error {
	q, quotes := receiver.(quoter)
	if !quotes {
		return nil
	}
	secrets, err := e.secretValuesOf(ctx, container)
	q.HideSecrets(secrets)
	return err
}
