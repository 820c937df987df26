package compose

import (
	"cmp"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/orch-dev/orch/pkg/api"
)

var buildRules = []rule{
	{"services.*.build.additional_contexts.*", honoured, ""},
	{"services.*.build.args.*", honoured, ""},
	{"services.*.build.cache_from", honoured, ""},
	{"services.*.build.cache_to", differs, "only type=inline, unless the engine that builds has the containerd image store"},
	{"services.*.build.context", honoured, ""},
	{"services.*.build.dockerfile", honoured, ""},
	{"services.*.build.dockerfile_inline", honoured, ""},
	{"services.*.build.entitlements", honoured, ""},
	{"services.*.build.extra_hosts.*", honoured, ""},
	{"services.*.build.isolation", refused, "only for Windows containers; orch runs Linux containers"},
	{"services.*.build.labels.*", honoured, ""},
	{"services.*.build.network", honoured, ""},
	{"services.*.build.no_cache", honoured, ""},
	{"services.*.build.no_cache_filter", honoured, ""},
	{"services.*.build.platforms", differs, "tasks get the image for one platform of the nodes; the engine builds others only with the containerd image store"},
	{"services.*.build.privileged", honoured, ""},
	{"services.*.build.provenance", warned, "orch creates no attestations"},
	{"services.*.build.pull", honoured, ""},
	{"services.*.build.sbom", warned, "orch creates no attestations"},
	{"services.*.build.secrets.[].gid", warned, "set it in the Dockerfile: RUN --mount=type=secret,gid=N"},
	{"services.*.build.secrets.[].mode", warned, "set it in the Dockerfile: RUN --mount=type=secret,mode=N"},
	{"services.*.build.secrets.[].source", honoured, ""},
	{"services.*.build.secrets.[].target", honoured, ""},
	{"services.*.build.secrets.[].uid", warned, "set it in the Dockerfile: RUN --mount=type=secret,uid=N"},
	{"services.*.build.shm_size", honoured, ""},
	{"services.*.build.ssh.*", honoured, ""},
	{"services.*.build.tags", honoured, ""},
	{"services.*.build.target", honoured, ""},
}

// build adds the build of a service's image to the project, if there is one, and returns
// the image's name. Builds of images that this one needs come first.
func (c *converter) build(at, service string, in types.ServiceConfig) (image string) {
	b := in.Build
	if b == nil {
		if in.Image == "" {
			c.failAt(at, "it has neither image nor build", "")
		}
		return in.Image
	}
	image = c.imageName(service, in)
	if c.builds[service] {
		return image
	}
	c.builds[service] = true
	if b.Dockerfile != "" && b.DockerfileInline != "" {
		c.failAt(at+".build.dockerfile_inline", "dockerfile and dockerfile_inline exclude each other", "")
	}
	out := api.ImageBuild{
		Name:          image,
		Tags:          b.Tags,
		Context:       b.Context,
		Dockerfile:    b.Dockerfile,
		Inline:        b.DockerfileInline,
		Contexts:      c.contexts(b.AdditionalContexts),
		Args:          map[string]*string(b.Args),
		Labels:        plain(b.Labels),
		Target:        b.Target,
		CacheFrom:     b.CacheFrom,
		CacheTo:       b.CacheTo,
		NoCache:       b.NoCache,
		NoCacheFilter: b.NoCacheFilter,
		Pull:          b.Pull,
		Network:       b.Network,
		ExtraHosts:    extraHosts(b.ExtraHosts),
		ShmBytes:      int64(b.ShmSize),
		Ulimits:       ulimits(b.Ulimits),
		Platform:      in.Platform,
		Secrets:       c.buildSecrets(at+".build.secrets", b.Secrets),
		SSH:           c.buildSSH(b.SSH),
		Entitlements:  entitlements(b),
	}
	if len(b.Platforms) == 1 {
		out.Platform = b.Platforms[0]
	} else if len(b.Platforms) > 1 {
		out.Platform, out.Platforms = "", b.Platforms
	}
	c.project.Builds = append(c.project.Builds, Build{Service: c.stack + "_" + service, ImageBuild: out})
	return image
}

func extraHosts(in types.HostsList) (list []string) {
	for _, host := range api.SortedKeys(in) {
		for _, addr := range in[host] {
			list = append(list, host+":"+addr)
		}
	}
	return list
}

// entitlements returns the extra permissions of a build's steps. The older key privileged means
// the permission security.insecure.
func entitlements(b *types.BuildConfig) []string {
	const insecure = "security.insecure"
	if !b.Privileged || slices.Contains(b.Entitlements, insecure) {
		return b.Entitlements
	}
	return append(slices.Clone(b.Entitlements), insecure)
}

func (c *converter) buildSSH(in types.SSHConfig) (list []api.BuildSSH) {
	for _, key := range in {
		list = append(list, api.BuildSSH{ID: key.ID, Path: c.path(key.Path)})
	}
	slices.SortFunc(list, func(a, b api.BuildSSH) int { return cmp.Compare(a.ID, b.ID) }) // the loader has no order
	return list
}

// imageName returns the name of a service's image. An image that is built without a name gets the same
// name as with docker compose.
func (c *converter) imageName(service string, in types.ServiceConfig) string {
	return cmp.Or(in.Image, c.stack+"-"+service)
}

// contexts returns the additional contexts. If a context is a service, its image is used and built
// first, even if the service is not deployed.
func (c *converter) contexts(in types.Mapping) map[string]string {
	if len(in) == 0 {
		return nil
	}
	out := maps.Clone(map[string]string(in))
	for _, name := range api.SortedKeys(in) {
		source := in[name]
		if service, ok := strings.CutPrefix(source, types.ServicePrefix); ok {
			in, enabled := c.model.Services[service]
			if !enabled {
				in = c.model.DisabledServices[service]
			}
			out[name] = "docker-image://" + c.build("services."+service, service, in)
		}
	}
	return out
}

// buildSecrets returns the secrets of a build. Their content is read when the image is built.
func (c *converter) buildSecrets(at string, refs []types.ServiceSecretConfig) (list []api.BuildSecret) {
	for i, ref := range refs {
		at := fmt.Sprintf("%s[%d]", at, i)
		file, ok := c.model.Secrets[ref.Source]
		switch {
		case !ok:
			c.failAt(at, fmt.Sprintf("unknown secret %q", ref.Source), "declare it in the top-level secrets")
			continue
		case bool(file.External):
			c.failAt(at, "a build cannot read the cluster's secrets", "use a secret with file or environment")
			continue
		}
		secret := api.BuildSecret{ID: cmp.Or(ref.Target, ref.Source), File: c.path(file.File), Env: file.Environment}
		if value, set := c.env[file.Environment]; set && file.Environment != "" {
			secret.Value = &value
		}
		list = append(list, secret)
	}
	return list
}

// path makes a path absolute, unless it is empty.
func (c *converter) path(name string) string {
	if name == "" || filepath.IsAbs(name) {
		return name
	}
	return filepath.Join(c.dir, name)
}
