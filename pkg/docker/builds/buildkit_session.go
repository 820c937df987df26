package builds

import (
	"cmp"
	"context"
	"fmt"
	"os"

	"github.com/moby/buildkit/session"
	"github.com/moby/buildkit/session/auth"
	"github.com/moby/buildkit/session/secrets/secretsprovider"
	"github.com/moby/buildkit/session/sshforward/sshprovider"
	"google.golang.org/grpc"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/input"
	"github.com/orch-dev/orch/pkg/docker/images"
)

// attachables returns what BuildKit may request during a build, besides files.
func attachables(b *api.ImageBuild) ([]session.Attachable, error) {
	all := []session.Attachable{registryLogins{}}
	if len(b.Secrets) > 0 {
		secrets, err := readSecrets(b.Secrets)
		if err != nil {
			return nil, err
		}
		all = append(all, secretsprovider.FromMap(secrets))
	}
	agents := b.SSH
	if len(agents) == 0 && os.Getenv("SSH_AUTH_SOCK") != "" && sshContext(b.Context) {
		agents = []api.BuildSSH{{}}
	}
	if len(agents) == 0 {
		return all, nil
	}
	var configs []sshprovider.AgentConfig
	for _, a := range agents {
		if a.Path == "" && os.Getenv("SSH_AUTH_SOCK") == "" {
			return nil, fmt.Errorf("ssh %s: no SSH agent runs (SSH_AUTH_SOCK is not set); start one, or give the path of a key", a.ID)
		}
		config := sshprovider.AgentConfig{ID: a.ID}
		if a.Path != "" {
			config.Paths = []string{a.Path}
		}
		configs = append(configs, config)
	}
	provider, err := sshprovider.NewSSHAgentProvider(configs)
	if err != nil {
		return nil, fmt.Errorf("ssh: %w", err)
	}
	return append(all, provider), nil
}

func readSecrets(list []api.BuildSecret) (map[string][]byte, error) {
	content := make(map[string][]byte, len(list))
	for _, s := range list {
		switch {
		case s.Value != nil:
			content[s.ID] = []byte(*s.Value)
		case s.File == "":
			return nil, fmt.Errorf("secret %s: the variable %s is not set", s.ID, s.Env)
		default:
			data, err := input.ReadFile(s.File, secretsprovider.MaxSecretSize)
			if err != nil {
				return nil, fmt.Errorf("secret %s: %w", s.ID, err)
			}
			content[s.ID] = data
		}
	}
	return content, nil
}

// registryLogins tells BuildKit the credentials that `docker login` stored.
type registryLogins struct{ auth.UnimplementedAuthServer }

func (l registryLogins) Register(server *grpc.Server) { auth.RegisterAuthServer(server, l) }

// Credentials returns the credentials for a registry, or empty ones.
func (registryLogins) Credentials(_ context.Context, req *auth.CredentialsRequest) (*auth.CredentialsResponse, error) {
	host := req.Host
	if host == images.HubServer { // its login has the hub's name
		host = "docker.io"
	}
	login, err := images.StoredLogin(host)
	switch {
	case err != nil:
		return nil, fmt.Errorf("credentials for the registry %s: %w", req.Host, err)
	case login == nil:
		return &auth.CredentialsResponse{}, nil
	}
	return &auth.CredentialsResponse{Username: login.Username, Secret: cmp.Or(login.Token, login.Password)}, nil
}
