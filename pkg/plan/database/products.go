package database

import (
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
)

// Product is a database program, with the signs by which Recognize finds it.
type Product struct {
	// images are the last parts of the names of its common images, from any registry. Each may have one of the suffixes.
	images, suffixes []string
	// official are those that behave like Docker's official image. Only they get the preset.
	official []string
	// words are in the names of all its images, also of the less common ones.
	words []string
	// programs start its server.
	programs []string
	// directories are the data directories of the common images. Other paths below them have settings or archives.
	directories []dataDirectory
	// directoryOption names another data directory in the server's command.
	directoryOption string

	preset api.DumpKind
	// logins are the variables of which the preset needs one, or its _FILE form. Without any, it needs none.
	logins []string
	// passwords has, for each account, the variables that give it its first password. The first one with a value counts.
	passwords [][]string
}

// dataDirectory is a path and some of the paths below it. Each step has the names that may follow, and may be left out.
type dataDirectory struct {
	root  string
	steps [][]string
}

// anyNumber is a name in a step that stands for each major version.
const anyNumber = "#"

var serverSuffixes = []string{"-server", "-community-server", "-ha"}

// The products. MySQL includes MariaDB, and Redis includes Valkey.
var (
	MySQL = &Product{
		images:   []string{"mysql", "mariadb", "percona"},
		suffixes: serverSuffixes,
		official: []string{"mysql", "mariadb", "percona", "mysql-server", "mariadb-server", "percona-server"},
		words:    []string{"mysql", "mariadb", "percona"},
		programs: []string{"mysqld", "mysqld_safe", "mariadbd"},
		directories: []dataDirectory{
			{"/var/lib/mysql", [][]string{{"data"}}},
			{"/bitnami/mysql", [][]string{{"data"}}},
			{"/bitnami/mariadb", [][]string{{"data"}}},
		},
		directoryOption: "--datadir",
		preset:          api.DumpMySQL,
		logins: []string{
			"MYSQL_ROOT_PASSWORD", "MYSQL_USER", "MYSQL_ALLOW_EMPTY_PASSWORD", "MYSQL_ALLOW_EMPTY_ROOT_PASSWORD",
			"MARIADB_ROOT_PASSWORD", "MARIADB_USER", "MARIADB_ALLOW_EMPTY_PASSWORD", "MARIADB_ALLOW_EMPTY_ROOT_PASSWORD",
		},
		passwords: [][]string{{"MARIADB_ROOT_PASSWORD", "MYSQL_ROOT_PASSWORD"}, {"MARIADB_PASSWORD", "MYSQL_PASSWORD"}},
	}
	PostgreSQL = &Product{
		images:   []string{"postgres", "postgresql", "postgis", "pgvector", "timescaledb"},
		suffixes: serverSuffixes,
		official: []string{"postgres", "postgis", "pgvector"}, // TimescaleDB's dumps need further steps
		words:    []string{"postg", "pgvector", "timescale"},
		programs: []string{"postgres"},
		directories: []dataDirectory{
			{postgresHome, [][]string{{anyNumber}, {"data", "main", "docker"}, {"pgdata"}}},
			{"/bitnami/postgresql", [][]string{{"data"}}},
		},
		directoryOption: "-D",
		preset:          api.DumpPostgres,
		passwords:       [][]string{{"POSTGRES_PASSWORD"}},
	}
	MongoDB = &Product{
		images:          []string{"mongo", "mongodb"},
		suffixes:        serverSuffixes,
		words:           []string{"mongo"},
		programs:        []string{"mongod"},
		directories:     []dataDirectory{{root: mongoDir}, {"/bitnami/mongodb", [][]string{{"data"}}}, {root: "/bitnami/mongodb/data/db"}},
		directoryOption: "--dbpath",
		passwords:       [][]string{{"MONGO_INITDB_ROOT_PASSWORD"}},
	}
	Redis = &Product{
		images:   []string{"redis", "valkey"},
		programs: []string{"redis-server", "valkey-server"},
	}

	// fileProducts work on their files, which two servers would destroy. Redis works in its memory, and is often a
	// cache. So its image names a product, but is no sign of a server.
	fileProducts = []*Product{MySQL, PostgreSQL, MongoDB}
	// productsByImage has all products, by the last part of an image's name.
	productsByImage = indexImages(MySQL, PostgreSQL, MongoDB, Redis)
)

const (
	postgresHome = "/var/lib/postgresql"
	// mongoDir is also the home directory in MongoDB's image, so its shell writes files there.
	mongoDir = "/data/db"
)

func indexImages(products ...*Product) map[string]*Product {
	index := map[string]*Product{}
	for _, p := range products {
		for _, image := range p.images {
			index[image] = p
			for _, suffix := range p.suffixes {
				index[image+suffix] = p
			}
		}
	}
	return index
}

// repository returns an image's name without tag and digest.
func repository(image string) string {
	name, _, _ := strings.Cut(image, "@")
	if colon := strings.LastIndexByte(name, ':'); colon > strings.LastIndexByte(name, '/') {
		return name[:colon]
	}
	return name
}

// imageName returns the last part of an image's repository.
func imageName(image string) string { return path.Base(repository(image)) }

// isNamedIn reports whether an image may be one of the product, or of an extension.
func (p *Product) isNamedIn(image string) bool { return containsAny(image, p.words) }

func containsAny(text string, words []string) bool {
	return slices.ContainsFunc(words, func(word string) bool { return strings.Contains(text, word) })
}

// productAt returns the product whose data directory is at a clean path, or nil.
func productAt(target string) *Product {
	for _, p := range fileProducts {
		if slices.ContainsFunc(p.directories, func(d dataDirectory) bool { return d.matches(target) }) {
			return p
		}
	}
	return nil
}

func (d dataDirectory) matches(target string) bool {
	rest, isBelow := strings.CutPrefix(target, d.root)
	if !isBelow || rest == "" {
		return isBelow
	}
	names := strings.Split(rest, "/")
	if names[0] != "" { // as in /var/lib/mysql-files
		return false
	}
	names = names[1:]
	for _, step := range d.steps {
		if len(names) > 0 && slices.Contains(step, stepName(names[0])) {
			names = names[1:]
		}
	}
	return len(names) == 0
}

// stepName returns the form that a directory's name has in a step.
func stepName(name string) string {
	if _, err := strconv.ParseUint(name, 10, 64); err == nil {
		return anyNumber
	}
	return name
}

// officialPostgres matches Docker's image of PostgreSQL and the common ones that are built on it, with the major version.
var officialPostgres = regexp.MustCompile(`^(?:docker\.io/)?(?:(?:library/)?postgres:|postgis/postgis:|pgvector/pgvector:(?:[\d.]+-)?pg)(\d+)`)

// postgresLayout returns the default directory of such an image, and the image's own volume with a slash at its end.
// Both are empty for other images. A plan has no container yet that could tell.
func postgresLayout(image string) (dir, volume string) {
	match := officialPostgres.FindStringSubmatch(image)
	if match == nil {
		return "", ""
	}
	if major, _ := strconv.Atoi(match[1]); major >= 18 {
		return postgresHome + "/" + match[1] + "/docker", postgresHome + "/"
	}
	return postgresHome + "/data", postgresHome + "/data/"
}
