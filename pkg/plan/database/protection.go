package database

import (
	"slices"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
)

// Protection is what backups and mirrors can rely on for a server.
type Protection struct {
	// Dump is the preset that can dump and load the server's data; "" if there is none.
	Dump api.DumpKind
	// FlushesCommits is set if the server flushes each commit by default, and nothing in its spec could change that.
	FlushesCommits bool
}

// ProtectionOn is zero unless an official image certainly runs its server, and has the whole volume for its files.
func (s Server) ProtectionOn(volume string) (p Protection) {
	if s.Certainty != Certain || !s.hasOfficialImage() || !s.IsOn(volume) {
		return Protection{}
	}
	if m := s.data.Mount; m.Subpath != "" || strings.HasPrefix(m.Target, "/bitnami/") {
		return Protection{}
	}
	if s.hasLogin() {
		p.Dump = s.Product.preset
	}
	p.FlushesCommits = !mayChangeFlushes(s.spec)
	return p
}

func (s Server) hasOfficialImage() bool {
	return s.hasCommonImage && slices.Contains(s.Product.official, imageName(s.spec.Image))
}

// hasLogin reports whether the preset needs no login, or finds one in the task's variables.
func (s Server) hasLogin() bool {
	names := s.spec.SecretVariables()
	for _, variable := range s.spec.Env {
		if name, value, _ := strings.Cut(variable, "="); value != "" {
			names = append(names, name)
		}
	}
	isLogin := func(name string) bool { return slices.Contains(s.Product.logins, strings.TrimSuffix(name, "_FILE")) }
	return len(s.Product.logins) == 0 || slices.ContainsFunc(names, isLogin)
}

var (
	// flushSettings are in the options that can make a server acknowledge a commit before its flush.
	flushSettings = []string{
		"flush-log-at-trx-commit", "flush-method", "default-storage-engine", "fsync", "synchronous-commit",
		"config-file", "defaults-file", "defaults-extra-file",
	}
	withHyphens = strings.NewReplacer("_", "-", ".", "-", " ", "-", "/", "-")
)

func mayChangeFlushes(spec *api.TaskSpec) bool {
	namesSetting := func(word string) bool { return containsAny(withHyphens.Replace(strings.ToLower(word)), flushSettings) }
	return slices.ContainsFunc(slices.Concat(spec.Entrypoint, spec.Command, spec.Env, spec.SecretVariables()), namesSetting) ||
		slices.ContainsFunc(spec.Mounts, func(m api.Mount) bool { return hasSettings(m.Target) }) ||
		slices.ContainsFunc(spec.Files, func(f api.FileRef) bool { return hasSettings(f.Target) })
}

// hasSettings reports whether servers read their options from a path.
func hasSettings(target string) bool {
	inDirectory := strings.HasPrefix(target, "/etc/my") || strings.HasPrefix(target, "/etc/postgres")
	return inDirectory || strings.HasSuffix(target, ".cnf") || strings.HasSuffix(target, ".conf")
}
