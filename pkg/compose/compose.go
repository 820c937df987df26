// Package compose converts compose files to orch's specs. It computes and nothing else:
// bytes in, specs out.
//
// Every key of a compose file is honoured, warned about, or refused with file, line and
// column. Only a key that leaves the user nothing to do is silently ignored. keys.go has the table.
package compose

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"path/filepath"
	"regexp"

	"github.com/compose-spec/compose-go/v2/loader"
	"github.com/compose-spec/compose-go/v2/template"
	"go.yaml.in/yaml/v4"

	"github.com/orch-dev/orch/pkg/api"
)

// Source is one compose file. Name is the path that the user typed, or "-" for standard
// input. Messages start with it.
type Source struct {
	Name    string
	Content []byte
}

// Options hold what a compose file refers to outside itself.
type Options struct {
	// Env has the values of ${VARIABLES} and of environment entries without a value. Its
	// COMPOSE_PROFILES, a comma-separated list, enables profiles.
	Env map[string]string
	// EnvWarnings are those of ProjectEnvironment. They say which values of Env lack a part, as after a $ in a password.
	EnvWarnings []Problem
	// WorkingDir is an absolute path. Relative paths of bind mounts, env_file, label_file,
	// include, extends, secrets and configs start there. Load reads no other files than
	// those named by env_file, label_file, include, extends, secrets, configs and
	// security_opt.
	WorkingDir string
	// Deployed returns the cluster's services. Their labels may define middlewares and routers, and a service without a
	// restart key keeps its policy. Load calls Deployed only for files that need it. If Deployed is nil, the cluster counts as empty.
	Deployed func() ([]api.Service, error)
	// Enable names a service whose profiles are enabled too.
	Enable string
	// Remote says that the files are on a machine that is no node. Bind mounts of its paths then get a warning.
	Remote bool
}

// Project is a stack, ready to be deployed. All lists are sorted by name, except Builds.
type Project struct {
	Stack string
	// Cluster is x-orch.cluster: the name or ID of the only cluster that may get the stack. Empty: any.
	Cluster  string
	Services []api.ServiceSpec
	// Builds lists the images to build before the deploy, in this order.
	Builds []Build
	// Networks and Volumes lists only those that a service uses.
	Networks []NetworkSpec
	Volumes  []VolumeSpec
	// Mirrors lists the volumes with x-orch.copies, sorted.
	Mirrors []api.MirrorSpec
	// AlwaysFlush lists the volumes whose file says flush: always. A MirrorSpec is the same without the key.
	AlwaysFlush []string
	// Files lists the secrets and configs that a service uses, with their content.
	Files []api.FileSpec
	// Pull has the pull_policy of services, by full name.
	Pull map[string]api.Pull
	// CreatePaths lists the sources of bind mounts that may be created. It is not sorted.
	CreatePaths []string
	// Relabel lists the sources of bind mounts with the option z or Z. It is not sorted.
	Relabel []string
	// Disabled lists the services, by full name, whose profiles are not enabled.
	Disabled []string
	// Unscaled lists the services, by full name, for which the files name no number of replicas.
	Unscaled []string
	// SetUpScripts lists the new services, by full name, that complete with exit code 0 although they have no restart key.
	SetUpScripts []string
	// Unvetted: the files have a restricting key that orch ignores, because release 0.6.0 may have deployed it.
	Unvetted bool
	// Variables says which settings come from variables. It is not sorted.
	Variables []api.VariableUse
	// Warnings name keys that orch knows but does not apply.
	Warnings []Problem
	// Closed repeats the warnings about requests that labels serve, and orch does not. It is not sorted.
	Closed []Problem
}

// Build describes how to build a service's image.
type Build struct {
	Service string // full name, STACK_SERVICE
	api.ImageBuild
}

// NetworkSpec is a network of a stack. An External network belongs to no stack and must
// exist.
type NetworkSpec struct {
	Name     string // STACK_NAME, unless the file names it
	Internal bool
	// Encrypted: WireGuard encrypts traffic between nodes. Traffic that cannot be encrypted
	// is dropped.
	Encrypted bool
	External  bool
}

// VolumeSpec is a named volume of a stack.
type VolumeSpec struct {
	Name     string // STACK_NAME, unless the file names it
	External bool
}

var stackName = regexp.MustCompile(`^[a-z0-9][a-z0-9_-]{0,62}$`)

// Load converts the compose files of a stack; later files override earlier ones. If stack
// is empty, the name comes from COMPOSE_PROJECT_NAME, the files, or WorkingDir, in this
// order. If the files cannot be deployed, the error is a *Problems with everything that is
// wrong. An error of Options.Deployed is returned as it is.
func Load(ctx context.Context, stack string, sources []Source, opts Options) (*Project, error) {
	given := nameOf(sources, opts.Env)
	unused := stack != "" && given != "" && given != stack
	usual := usualName(given, opts)
	stack = cmp.Or(stack, usual)
	files, err := scanFiles(stack, sources, opts)
	if err != nil {
		return nil, err
	}
	opts.Env = files.env
	cluster := files.cluster()
	if len(files.problems) > 0 {
		return nil, files.refusal(files.problems)
	}
	model, err := loadModel(ctx, stack, sources, opts, files)
	if err != nil {
		return nil, err
	}
	c := newConverter(stack, model, files)
	c.askDeployed, c.remote = opts.Deployed, opts.Remote
	c.hasCluster = opts.Deployed != nil
	c.project.Cluster = cluster
	if unused {
		files.warnAt("name", "ignored, because the command line names the stack", "")
	}
	c.convert()
	if c.deployedErr != nil {
		return nil, c.deployedErr
	}
	if len(files.problems) > 0 {
		return nil, files.refusal(files.problems)
	}
	files.warnSecondStack(model, usual, opts.Deployed)
	c.project.Warnings = newProblems(c.withoutUndeployed(files.mergedWarnings())).List
	return c.project, nil
}

// usualName returns the stack's name for a command line that gives none. given is the name in the files.
func usualName(given string, opts Options) string {
	return cmp.Or(opts.Env["COMPOSE_PROJECT_NAME"], given, loader.NormalizeProjectName(filepath.Base(opts.WorkingDir)))
}

// scanFiles scans the files of a stack. The result has their problems.
func scanFiles(stack string, sources []Source, opts Options) (*scan, error) {
	if !stackName.MatchString(stack) {
		return nil, &Problems{List: []Problem{{
			Message: `"` + stack + `" is not a valid stack name`,
			Hint:    "use 1 to 63 lower-case letters, digits, - and _, starting with a letter or digit",
		}}}
	}
	if len(sources) == 0 {
		return nil, &Problems{List: []Problem{{Message: "no compose file given"}}}
	}
	env := map[string]string{}
	maps.Copy(env, opts.Env)
	env["COMPOSE_PROJECT_NAME"] = stack

	files := &scan{env: env, dir: opts.WorkingDir, places: map[string]place{}, read: map[string]reading{}, unset: map[string][]string{}, jobs: map[string]bool{}}
	files.overrides = newOverrides()
	files.parsed, files.extended = map[string][]*yaml.Node{}, map[string]bool{}
	files.envWarnings = opts.EnvWarnings
	files.made, files.hasUse = map[string][]madeValue{}, map[api.VariableUse]bool{}
	for _, s := range sources {
		files.file(s)
	}
	if len(files.jobs) > maxServices && !files.hasEnded() {
		files.failAt("services", fmt.Sprintf("%d services are more than %d", len(files.jobs), maxServices), deployParts)
	}
	return files, nil
}

// nameOf returns the stack's name from the last file that has one. The scan reports the files' problems.
func nameOf(sources []Source, env map[string]string) string {
	name := ""
	var total size
	for _, src := range sources {
		if total.addFile(src.Content).verdict == refused {
			break
		}
		written := writtenName(src)
		if total.addText(written, lookup(env)).verdict == refused {
			break
		}
		if v, err := template.SubstituteWithOptions(written, lookup(env), template.WithoutLogging); err == nil {
			name = cmp.Or(v, name)
		}
	}
	return name
}

// writtenName returns the name in a file's first document, or "".
func writtenName(src Source) string {
	var doc yaml.Node
	if yaml.Unmarshal(src.Content, &doc) != nil {
		return ""
	}
	var top struct{ Name string }
	if doc.Load(&top, yaml.WithUniqueKeys(false)) != nil { // that check takes quadratic time
		return ""
	}
	return top.Name
}
