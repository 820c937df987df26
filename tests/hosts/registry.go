package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"

	"github.com/moby/moby/api/pkg/authconfig"
	"github.com/moby/moby/api/types/registry"
	"github.com/moby/moby/client"
	"golang.org/x/crypto/bcrypt"

	"github.com/orch-dev/orch/tests/images"
)

// registryLogin is also in story/blog.sh.
var registryLogin = registry.AuthConfig{Username: "ada", Password: "only-for-tests"}

// traefikProgram is where packaging/deps.sh installs Traefik.
const traefikProgram = "/var/cache/orch-tests/traefik/bin/traefik"

// serveRegistry runs the distribution's registry, with TLS and a password, and pushes the story's images.
// The engine of this machine cannot reach the site. So it pushes to a second process on loopback, which has the same files.
func (s *site) serveRegistry(ctx context.Context) error {
	hash, err := bcrypt.GenerateFromPassword([]byte(registryLogin.Password), bcrypt.MinCost)
	if err != nil {
		return err
	}
	err = s.script(ctx, `cd "$WORK"
		echo "$ACCOUNT" >registry.accounts
		openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=registry \
			-addext subjectAltName=IP:`+clientAddr+` -keyout registry.key -out registry.crt
		cat >registry.yaml <<-END
			version: 0.1
			log: {level: error, accesslog: {disabled: true}}
			storage: {filesystem: {rootdirectory: $WORK/registry}}
			auth: {htpasswd: {realm: story, path: $WORK/registry.accounts}}
			http: {addr: "`+registryAddr+`", tls: {certificate: $WORK/registry.crt, key: $WORK/registry.key}}
			END`, "ACCOUNT="+registryLogin.Username+":"+string(hash))
	if err != nil {
		return err
	}
	if err := s.fillRegistry(ctx); err != nil {
		return err
	}
	cmd := s.command(ctx, "docker-registry", "serve", filepath.Join(s.work, "registry.yaml"))
	if err := cmd.Start(); err != nil {
		return err
	}
	s.registry = cmd
	return nil
}

func stopRegistry(cmd *exec.Cmd) {
	if cmd != nil {
		_ = cmd.Process.Kill() // it may have ended
		_ = cmd.Wait()
	}
}

// image can be made in an engine.
type image interface {
	Import(ctx context.Context, engine *client.Client, name string) error
}

func (s *site) fillRegistry(ctx context.Context) error {
	say("push the story's images")
	whoami := filepath.Join(s.work, "whoami")
	if err := s.script(ctx, `CGO_ENABLED=0 go build -trimpath -o "$WORK/whoami" ./tests/docs/whoami`); err != nil {
		return err
	}
	all := map[string]image{
		"wordpress:7": images.WordPress,
		"mariadb:11":  images.MariaDB,
		"traefik:3": images.Image{
			Programs: []string{traefikProgram, "/bin/true"}, // Traefik needs the dynamic loader, which ldd does not tell
			Settings: []string{`ENTRYPOINT ["` + traefikProgram + `"]`},
		},
	}
	for version := 1; version <= 6; version++ {
		all[fmt.Sprint("whoami:", version)] = images.Image{
			Trees:    map[string]string{"/whoami": whoami},
			Settings: []string{`ENTRYPOINT ["/whoami"]`, fmt.Sprint("ENV WHOAMI_NAME=version-", version)},
		}
	}

	free, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	addr := free.Addr().String()
	cmd := exec.CommandContext(ctx, "docker-registry", "serve", filepath.Join(s.work, "registry.yaml"))
	cmd.Env = append(os.Environ(), "REGISTRY_HTTP_ADDR="+addr)
	if err := errors.Join(free.Close(), cmd.Start()); err != nil {
		return err
	}
	defer stopRegistry(cmd)
	if err := s.script(ctx, "curl -sk --retry 60 --retry-delay 1 --retry-connrefused https://"+addr); err != nil {
		return err
	}
	engine, err := client.New(client.FromEnv)
	if err != nil {
		return err
	}
	defer engine.Close()
	for name, image := range all {
		if err := push(ctx, engine, image, addr+"/"+name); err != nil {
			return fmt.Errorf("push %s: %w", name, err)
		}
	}
	return nil
}

// push makes an image, pushes it, and removes it from the engine.
func push(ctx context.Context, engine *client.Client, image image, name string) (err error) {
	login, err := authconfig.Encode(registryLogin)
	if err != nil {
		return err
	}
	if err := image.Import(ctx, engine, name); err != nil {
		return err
	}
	defer func() {
		_, removed := engine.ImageRemove(context.WithoutCancel(ctx), name, client.ImageRemoveOptions{})
		err = errors.Join(err, removed)
	}()
	progress, err := engine.ImagePush(ctx, name, client.ImagePushOptions{RegistryAuth: login})
	if err != nil {
		return err
	}
	defer progress.Close()
	for message, err := range progress.JSONMessages(ctx) {
		if err != nil {
			return err
		}
		if message.Error != nil {
			return message.Error
		}
	}
	return nil
}
