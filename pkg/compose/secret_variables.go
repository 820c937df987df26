package compose

import (
	"cmp"
	"fmt"
	"maps"
	"strconv"
	"strings"
	"sync/atomic"

	"github.com/compose-spec/compose-go/v2/loader"
	"github.com/compose-spec/compose-go/v2/tree"
	"github.com/compose-spec/compose-go/v2/types"
	"go.yaml.in/yaml/v4"

	"github.com/orch-dev/orch/pkg/api"
)

// An item of a service's secrets with x-orch.env is a variable, and no file.
//
// compose-go keeps only the last item for each target, and makes a missing target from the source. A secret that is
// both a file and a variable would lose one of them. So each source gets a number while compose-go loads the files,
// and mergedSecrets then does what compose-go would have done. This works in included and extended files too.

const (
	variableKey = "x-orch.env"
	// sourceMark separates a source from its number. No name has it.
	sourceMark = "\x00"
)

// hasSecretVariables reports whether a file has variableKey.
func (s *scan) hasSecretVariables() bool {
	for at := range s.places {
		if strings.HasSuffix(at, "]."+variableKey) {
			return true
		}
	}
	return false
}

// numberSources makes compose-go keep each item of the long form.
func numberSources(o *loader.Options) {
	var count atomic.Int64
	casts := maps.Clone(o.Interpolate.TypeCastMapping)
	for _, kind := range []string{"services", "jobs"} {
		casts[tree.NewPath(kind, tree.PathMatchAll, "secrets", tree.PathMatchList, "source")] = func(source string) (any, error) {
			return source + sourceMark + strconv.FormatInt(count.Add(1), 10), nil
		}
	}
	o.Interpolate.TypeCastMapping = casts
}

// mergeSecrets undoes numberSources.
func mergeSecrets(model *types.Project) {
	for name, service := range model.Services {
		service.Secrets = mergedSecrets(service.Secrets)
		for i := range service.PreStart {
			service.PreStart[i].Secrets = mergedSecrets(service.PreStart[i].Secrets)
		}
		model.Services[name] = service
	}
}

// mergedSecrets removes the numbers, and the targets that compose-go has made from them. A later item replaces an
// earlier one with the same target or variable.
func mergedSecrets(numbered []types.ServiceSecretConfig) (merged []types.ServiceSecretConfig) {
	index := map[string]int{}
	for _, item := range numbered {
		if strings.Contains(item.Target, sourceMark) {
			item.Target = ""
		}
		item.Source, _, _ = strings.Cut(item.Source, sourceMark)
		place := cmp.Or(item.Target, api.ClassSecret.DefaultTarget(item.Source))
		if name, isVariable := variableIn(item.Extensions); isVariable {
			place = "$" + name
		}
		if i, isTaken := index[place]; isTaken {
			merged[i] = item
			continue
		}
		index[place] = len(merged)
		merged = append(merged, item)
	}
	return merged
}

// variableIn returns the value of variableKey; "" if that is no text.
func variableIn(extensions types.Extensions) (name string, isVariable bool) {
	given, isVariable := extensions["x-orch"]
	keys, _ := given.(map[string]any)
	name, _ = keys["env"].(string)
	return name, isVariable
}

// variableOfItem is variableIn for the scan. It returns nil for a file.
func variableOfItem(item *yaml.Node) *yaml.Node { return field(field(item, "x-orch"), "env") }

// secretVariable converts an item with variableKey. secret is the secret's name in the cluster.
func (c *converter) secretVariable(at string, in types.FileReferenceConfig, secret string) (_ api.FileRef, ok bool) {
	name, _ := variableIn(in.Extensions)
	if name == "" {
		c.failAt(at+".x-orch", "the name of the variable is missing", "write x-orch: {env: NAME}")
		return api.FileRef{}, false
	}
	if err := api.ValidateVariableName(name); err != nil {
		c.failAt(at+"."+variableKey, err.Error(), "")
		return api.FileRef{}, false
	}
	isGiven := map[string]bool{"target": in.Target != "", "uid": in.UID != "", "gid": in.GID != "", "mode": in.Mode != nil}
	for _, key := range api.SortedKeys(isGiven) {
		if isGiven[key] {
			c.failAt(at+"."+key, fmt.Sprintf("the variable %s has no %s", name, key), "remove it, or list the secret a second time for a file")
		}
	}
	return api.FileRef{Class: api.ClassSecret, Name: secret, Variable: name}, true
}

// checkValues reports a secret whose content cannot be the value of one of its variables.
func (c *converter) checkValues(at string, spec api.FileSpec) {
	for _, s := range c.project.Services {
		for _, ref := range s.Task.Files {
			if !ref.IsVariable() || ref.Class != spec.Class || ref.Name != spec.Name {
				continue
			}
			if _, err := ref.Value(spec.Data); err != nil {
				c.failAt(at, err.Error(), "")
				return
			}
		}
	}
}
