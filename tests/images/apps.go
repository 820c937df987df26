package images

import (
	"archive/tar"
	"cmp"
	"context"
	"embed"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/moby/moby/client"
)

// App is a real program whose packages packaging/deps.sh has unpacked. Its image starts and is configured
// like the program's usual image. It has no STOPSIGNAL, which Docker 20.10 cannot import: use stop_signal.
type App string

// The names are those of packaging/deps.sh, except for the apps in sharedPackages.
const (
	Etcd         App = "etcd"
	MariaDB      App = "mariadb"
	MongoDB      App = "mongodb"
	MySQL        App = "mysql"
	Nginx        App = "nginx"
	Node         App = "node"
	PostgreSQL   App = "postgres" // has the paths of the public images up to version 17
	PostgreSQL18 App = "postgres18"
	RabbitMQ     App = "rabbitmq"
	Redis        App = "redis"
	WordPress    App = "wordpress"
)

// sharedPackages has the apps that run the programs of another one. Debian has no MySQL, and only one PostgreSQL.
var sharedPackages = map[App]App{MySQL: MariaDB, PostgreSQL18: PostgreSQL}

var appSettings = map[App][]string{
	Etcd:     {"EXPOSE 2379 2380", `CMD ["etcd"]`},
	Nginx:    {"EXPOSE 80", `CMD ["start-nginx"]`},
	Node:     {`CMD ["node"]`},
	RabbitMQ: {"EXPOSE 4369 5671 5672 15691 15692 25672", "ENV HOME=/var/lib/rabbitmq", `CMD ["start-rabbitmq"]`},
}

//go:embed start
var startScripts embed.FS

func (a App) dir() string {
	return filepath.Join("/var/cache/orch-tests/roots", string(cmp.Or(sharedPackages[a], a)))
}

// Root returns the directory with the files of the program's packages.
func (a App) Root() string { return filepath.Join(a.dir(), "root") }

func (a App) files() fs.FS { return os.DirFS(a.Root()) }

// path returns the image's PATH. The programs' own commands come before Debian's wrappers, which work only
// in an installation.
func (a App) path() string {
	postgres, _ := fs.Glob(a.files(), "usr/lib/postgresql/*/bin") // the pattern is valid
	return "/" + strings.Join(append(postgres, "usr/lib/rabbitmq/bin", "usr/local/bin", "usr/sbin", "usr/bin", "opt/mongodb/bin"), ":/")
}

// Unpacked reports whether this machine has the program's packages.
func (a App) Unpacked() bool {
	_, err := os.Stat(filepath.Join(a.dir(), "packages")) // written last
	return err == nil
}

// Import creates the program's image in an engine.
func (a App) Import(ctx context.Context, engine *client.Client, name string) error {
	if !a.Unpacked() {
		return fmt.Errorf("this machine has no packages in %s: run `packaging/deps.sh apps`", a.dir())
	}
	settings := slices.Concat([]string{"ENV LANG=C.UTF-8 PATH=" + a.path()}, appSettings[a], a.standInSettings())
	return importLayer(ctx, engine, name, settings, func(w *tar.Writer) error {
		if err := w.AddFS(a.files()); err != nil {
			return err
		}
		if err := writeBase(w); err != nil {
			return err
		}
		if err := writeStartScripts(w); err != nil {
			return err
		}
		return w.Close()
	})
}

func writeStartScripts(w *tar.Writer) error {
	scripts, err := startScripts.ReadDir("start")
	if err != nil {
		return err
	}
	for _, script := range scripts {
		text, err := startScripts.ReadFile("start/" + script.Name())
		if err != nil {
			return err
		}
		if err := w.WriteHeader(&tar.Header{Name: "usr/local/bin/" + script.Name(), Mode: 0o755, Size: int64(len(text))}); err != nil {
			return err
		}
		if _, err := w.Write(text); err != nil {
			return err
		}
	}
	return nil
}
