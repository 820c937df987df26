package compose

import (
	"errors"
	"fmt"
	"path"
	"regexp"
	"slices"
	"strconv"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/input"
)

// fileRules: secrets and configs have the same keys, except for their sources.
var fileRules = slices.Concat(
	fileRulesOf("secrets"),
	fileRulesOf("configs"),
	[]rule{
		{"secrets.*.driver", refused, "use a file, a variable, or orch secret create"},
		{"secrets.*.driver_opts", refused, "use a file, a variable, or orch secret create"},
		{"services.*.secrets.[]." + variableKey, honoured, ""},
		{"configs.*.content", honoured, ""},
	},
)

func fileRulesOf(kind string) []rule {
	top, used := kind+".*", "services.*."+kind
	return []rule{
		{top + ".environment", honoured, ""},
		{top + ".external.name", honoured, ""},
		{top + ".file", honoured, ""},
		{top + ".labels.*", honoured, ""},
		{top + ".name", honoured, ""},
		{top + ".template_driver", refused, "templates are not supported; use variables of the compose file in content"},
		{used + ".[].gid", honoured, ""},
		{used + ".[].mode", honoured, ""},
		{used + ".[].source", honoured, ""},
		{used + ".[].target", honoured, ""},
		{used + ".[].uid", honoured, ""},
	}
}

// fileClasses are in the order in which later files hide earlier ones. The compose key of a class is its plural.
var fileClasses = []api.FileClass{api.ClassConfig, api.ClassSecret}

var decimalMode = regexp.MustCompile(`^[1-9][0-9]*$`)

// checkFileMode warns about a decimal mode that was probably meant as octal.
func checkFileMode(value string) finding {
	if n, err := strconv.Atoi(value); err == nil && decimalMode.MatchString(value) {
		return finding{warned, fmt.Sprintf("%s is a decimal number and means mode %04o", value, n), fmt.Sprintf("write 0%s for mode %[1]s", value)}
	}
	return finding{}
}

// filesByKey has secrets and configs by their class, and by their key in the compose files.
type filesByKey map[api.FileClass]map[string]types.FileObjectConfig

func declaredFiles(model *types.Project) filesByKey {
	all := filesByKey{api.ClassSecret: {}, api.ClassConfig: {}}
	for key, f := range model.Secrets {
		all[api.ClassSecret][key] = types.FileObjectConfig(f)
	}
	for key, f := range model.Configs {
		all[api.ClassConfig][key] = types.FileObjectConfig(f)
	}
	return all
}

// serviceFiles returns the secrets and configs of a service, whose task has its environment and its other
// mounts already. As in docker compose, these mounts hide files with the same target, a secret hides a config,
// and a later file hides an earlier one.
func (c *converter) serviceFiles(at string, in types.ServiceConfig, task *api.TaskSpec) []api.FileRef {
	used := map[api.FileClass][]types.FileReferenceConfig{}
	for _, ref := range in.Secrets {
		used[api.ClassSecret] = append(used[api.ClassSecret], types.FileReferenceConfig(ref))
	}
	for _, ref := range in.Configs {
		used[api.ClassConfig] = append(used[api.ClassConfig], types.FileReferenceConfig(ref))
	}
	mounted, index := map[string]bool{}, map[string]int{} // by target
	for _, m := range task.Mounts {
		mounted[path.Clean(m.Target)] = true
	}
	var refs []api.FileRef
	for _, class := range fileClasses {
		for i, in := range used[class] {
			at := fmt.Sprintf("%s.%ss[%d]", at, class, i)
			ref, ok := c.fileRef(at, class, in)
			if !ok {
				continue
			}
			first, taken := index[ref.Place()]
			switch {
			case ref.IsVariable() && task.Sets(ref.Variable):
				c.failAt(at+"."+variableKey, "the variable "+ref.Variable+" is also set by environment or env_file", "remove it there")
			case mounted[ref.Target]:
				c.warnAt(at, "ignored, because a volume is mounted at "+ref.Target, "remove one of them")
			case taken:
				c.warnAt(at, fmt.Sprintf("hides the %s %s, which has the same target %s", refs[first].Class, refs[first].Name, ref.Target), "remove one of them")
				refs[first] = ref
			default:
				index[ref.Place()] = len(refs)
				refs = append(refs, ref)
			}
		}
	}
	return refs
}

func (c *converter) fileRef(at string, class api.FileClass, in types.FileReferenceConfig) (api.FileRef, bool) {
	file, ok := c.declared[class][in.Source]
	if !ok {
		c.failAt(at, fmt.Sprintf("unknown %s %q", class, in.Source), fmt.Sprintf("declare it in the top-level %ss", class))
		return api.FileRef{}, false
	}
	if _, isVariable := variableIn(in.Extensions); isVariable && class == api.ClassSecret {
		return c.secretVariable(at, in, file.Name)
	}
	ref := api.FileRef{
		Class: class, Name: file.Name, Target: class.DefaultTarget(in.Source), Mode: api.DefaultFileMode,
		UID: c.ownerID(at+".uid", in.UID), GID: c.ownerID(at+".gid", in.GID), TaskUser: in.UID == "", TaskGroup: in.GID == "",
	}
	ref.Root = ref.UID == 0 && !ref.TaskUser || ref.GID == 0 && !ref.TaskGroup
	switch {
	case path.IsAbs(in.Target):
		ref.Target = path.Clean(in.Target)
	case in.Target != "":
		ref.Target = path.Clean(class.DefaultTarget(in.Target))
	}
	if ref.Target == "/" {
		c.failAt(at+".target", in.Target+" is not a file", "")
	}
	if in.Mode != nil {
		ref.Mode = uint32(*in.Mode)
		if *in.Mode < 0 || *in.Mode > 0o777 {
			c.failAt(at+".mode", fmt.Sprintf("%#o is no mode of a file", int64(*in.Mode)), "give at most 0777")
		}
	}
	return ref, true
}

// ownerID parses the numeric ID of a file's user or group.
func (c *converter) ownerID(at, text string) uint32 {
	if text == "" {
		return 0
	}
	n, err := strconv.ParseUint(text, 10, 31)
	if err != nil {
		c.failAt(at, fmt.Sprintf("%q is not a number", text), "use a number: names are only known inside the image")
	}
	return uint32(n)
}

// files adds the secrets and configs that services use, and warns about unused ones.
func (c *converter) files() {
	for _, class := range fileClasses {
		used := map[string]bool{}
		for _, s := range c.project.Services {
			for _, ref := range s.Task.Files {
				used[ref.Name] = used[ref.Name] || ref.Class == class
			}
			if class == api.ClassSecret {
				for _, name := range s.RouteSecrets() {
					used[name] = true
				}
			}
		}
		byName := map[string]api.FileSpec{}
		if class == api.ClassSecret {
			for name, lines := range c.users {
				byName[name] = api.FileSpec{Class: class, Name: name, Data: lines}
			}
		}
		declared := c.declared[class]
		for _, key := range api.SortedKeys(declared) {
			f, at := declared[key], fmt.Sprintf("%ss.%s", class, key)
			if !used[f.Name] {
				continue
			}
			spec := api.FileSpec{Class: class, Name: f.Name, Labels: plain(f.Labels), External: bool(f.External)}
			if !spec.External {
				spec.Data = c.content(at, class, f)
				c.checkValues(at, spec)
				c.traceFile(at, spec, f.Environment)
			}
			byName[f.Name] = spec
		}
		c.project.Files = append(c.project.Files, api.Sorted(byName)...)
	}
}

const useVolume = "mount a volume for larger files"

// content returns the declared content of a secret or config.
func (c *converter) content(at string, class api.FileClass, f types.FileObjectConfig) []byte {
	var data []byte
	switch {
	case c.isTooLarge:
		return nil
	case f.Environment != "":
		value, ok := c.env[f.Environment]
		if !ok {
			c.failAt(at+".environment", "the variable "+f.Environment+" must be set", "set it in .env")
			return nil
		}
		data = []byte(value)
	case f.File != "":
		var err error
		if data, err = input.ReadFile(c.path(f.File), class.MaxSize()); err != nil {
			hint := ""
			if _, large := errors.AsType[*input.TooLargeError](err); large {
				hint = useVolume
			} else if isDirectory(f.File) {
				hint = "mount a directory with volumes"
			}
			c.failAt(at+".file", cannotRead(f.File, c.dir, err), hint)
			return nil
		}
		c.countFile(at+".file", data)
	default: // compose-go ensures that there is a source
		data = []byte(f.Content)
	}
	switch n := len(data); {
	case n == 0:
		c.warnAt(at, "it is empty", "")
	case n > class.MaxSize():
		c.failAt(at, fmt.Sprintf("it is larger than %d bytes", class.MaxSize()), useVolume)
	}
	return data
}
