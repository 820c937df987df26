package database

import (
	"regexp"
	"slices"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
)

var (
	// The images that behave like the official ones. TimescaleDB's does not: its dumps need further steps.
	mysqlImage    = regexp.MustCompile(`(^|/)(mysql|mariadb|percona)(-server)?$`)
	postgresImage = regexp.MustCompile(`(^|/)(postgres|postgis|pgvector)$`)
	redisImage    = regexp.MustCompile(`(^|/)(redis|valkey)$`)
	// mysqlDir matches the data directories of MySQL and MariaDB in other images.
	mysqlDir = regexp.MustCompile(`/(mysql|mariadb)(/|$)`)
	// flushSetting matches the options that can make a server acknowledge a commit before its flush.
	flushSetting = regexp.MustCompile(`(?i)flush.log.at.trx.commit|flush.method|default.storage.engine|fsync|synchronous.commit|config.file|defaults.(extra.)?file`)
	// settingsPath matches the places where these servers read such options.
	settingsPath = regexp.MustCompile(`^/etc/(my|postgres)|\.(cnf|conf)$`)
	// mysqlLogin matches the variables from which the preset for dumps gets a login.
	mysqlLogin = regexp.MustCompile(`^(MYSQL|MARIADB)_(ROOT_PASSWORD|USER|ALLOW_EMPTY_(ROOT_)?PASSWORD)(_FILE)?=.`)
)

// Product is what orch knows for certain about a server.
type Product struct {
	// Dump is the preset that can dump and load the server's data; "" if there is none.
	Dump api.DumpKind
	// FlushesCommits is set if the server flushes each commit by default, and nothing in its spec could change that.
	FlushesCommits bool
}

// ProductOn describes the server that keeps its files in a volume. The result is zero for all other tasks.
func ProductOn(spec *api.TaskSpec, volume string) (p Product) {
	data, isServer := Find(spec)
	hasWholeVolume := isServer && data.Mount.Source == volume && data.Mount.Subpath == ""
	if !hasWholeVolume || hasOwnProgram(spec) || strings.HasPrefix(data.Mount.Target, "/bitnami/") {
		return Product{}
	}
	switch image := repository(spec.Image); {
	case postgresImage.MatchString(image):
		p.Dump = api.DumpPostgres
	case !mysqlImage.MatchString(image):
		return Product{}
	case slices.ContainsFunc(spec.Env, mysqlLogin.MatchString):
		p.Dump = api.DumpMySQL
	}
	p.FlushesCommits = !mayChangeFlushes(spec)
	return p
}

// IsMySQLOn reports whether a task may be a server of MySQL or MariaDB that keeps its files in a volume.
func IsMySQLOn(spec *api.TaskSpec, volume string) bool {
	data, isServer := Find(spec)
	if !isServer || data.Mount.Source != volume {
		return false
	}
	return mysqlDir.MatchString(data.Mount.Target) || mysqlImage.MatchString(repository(spec.Image))
}

// IsRedis reports whether a task has the image of Redis or Valkey. Neither is a recognised database.
func IsRedis(spec *api.TaskSpec) bool { return redisImage.MatchString(repository(spec.Image)) }

func mayChangeFlushes(spec *api.TaskSpec) bool {
	return slices.ContainsFunc(slices.Concat(spec.Entrypoint, spec.Command, spec.Env), flushSetting.MatchString) ||
		slices.ContainsFunc(spec.Mounts, func(m api.Mount) bool { return settingsPath.MatchString(m.Target) }) ||
		slices.ContainsFunc(spec.Files, func(f api.FileRef) bool { return settingsPath.MatchString(f.Target) })
}
