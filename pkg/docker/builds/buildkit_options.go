package builds

import (
	"cmp"
	"context"
	"encoding/csv"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/distribution/reference"
	buildkit "github.com/moby/buildkit/client"
	"github.com/moby/buildkit/util/staticfs"
	"github.com/tonistiigi/fsutil"
	"github.com/tonistiigi/fsutil/types"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/input"
)

// options converts a build to BuildKit's options. warnings name what the engine does not support.
func (k *buildKit) options(b *api.ImageBuild) (opts *buildkit.SolveOpt, warnings []string, err error) {
	names, err := imageNames(b)
	if err != nil {
		return nil, nil, err
	}
	opts = &buildkit.SolveOpt{
		Frontend:            "dockerfile.v0",
		FrontendAttrs:       map[string]string{"image-resolve-mode": "local"},
		LocalMounts:         map[string]fsutil.FS{},
		Exports:             []buildkit.ExportEntry{{Type: "moby", Attrs: map[string]string{"name": names}}},
		AllowedEntitlements: slices.Clone(b.Entitlements),
	}
	if err := addContexts(opts, b); err != nil {
		return nil, nil, err
	}
	if opts.Session, err = attachables(b); err != nil {
		return nil, nil, err
	}
	attrs := opts.FrontendAttrs
	for name, value := range b.Args {
		if value != nil {
			attrs["build-arg:"+name] = *value
		}
	}
	for name, value := range b.Labels {
		attrs["label:"+name] = value
	}
	if b.Target != "" {
		attrs["target"] = b.Target
	}
	if b.Pull {
		attrs["image-resolve-mode"] = "pull"
	}
	if b.NoCache {
		attrs["no-cache"] = "" // all stages
	} else if len(b.NoCacheFilter) > 0 {
		attrs["no-cache"] = strings.Join(b.NoCacheFilter, ",")
	}
	if b.Network == "host" || b.Network == "none" {
		attrs["force-network-mode"] = b.Network
	}
	if b.Network == "host" {
		opts.AllowedEntitlements = append(opts.AllowedEntitlements, "network.host")
	}
	if b.ShmBytes > 0 {
		attrs["shm-size"] = strconv.FormatInt(b.ShmBytes, 10)
	}
	if len(b.Ulimits) > 0 {
		attrs["ulimit"] = ulimitsAttr(b.Ulimits)
	}
	if attrs["add-hosts"], err = k.hosts(b.ExtraHosts); err != nil {
		return nil, nil, err
	}
	warnings = append(k.addPlatforms(attrs, b), k.addCaches(opts, b)...)
	return opts, warnings, nil
}

// imageNames returns all names of the image, separated by commas.
func imageNames(b *api.ImageBuild) (string, error) {
	var names []string
	for _, name := range append([]string{b.Name}, b.Tags...) {
		named, err := reference.ParseNormalizedNamed(name)
		if err != nil {
			return "", fmt.Errorf("name %q: %w", name, err)
		}
		names = append(names, reference.TagNameOnly(named).String())
	}
	return strings.Join(names, ","), nil
}

// addContexts gives BuildKit access to the directories, and tells it the URLs.
func addContexts(opts *buildkit.SolveOpt, b *api.ImageBuild) error {
	attrs := opts.FrontendAttrs
	if remoteContext(b.Context) {
		attrs["context"] = b.Context
	} else {
		if err := addDirectory(opts, "context", b.Context); err != nil {
			return err
		}
		opts.SharedKey = sharedKey(b.Context)
	}
	if remoteContext(b.Context) && b.Inline == "" {
		if b.Dockerfile != "" {
			attrs["filename"] = b.Dockerfile
		}
	} else if err := addDockerfile(opts, b); err != nil {
		return err
	}
	for name, source := range b.Contexts {
		attrs["frontend.caps"] = "moby.buildkit.frontend.contexts+forward" // older engines pull a frontend that has it
		if remoteContext(source) || strings.Contains(source, "://") {
			attrs["context:"+name] = source
			continue
		}
		if err := addDirectory(opts, "named-"+name, source); err != nil {
			return fmt.Errorf("additional context %s: %w", name, err)
		}
		attrs["context:"+name] = "local:named-" + name
		attrs["sharedkey:localdir:"+name] = sharedKey(source)
	}
	return nil
}

// addDockerfile gives BuildKit the Dockerfile, and the .dockerignore that belongs only to this
// Dockerfile. The files always get a new time, because the engine considers files with equal name, size
// and time unchanged.
func addDockerfile(opts *buildkit.SolveOpt, b *api.ImageBuild) error {
	files, name, now := staticfs.NewFS(), "Dockerfile", time.Now().UnixNano()
	text := []byte(b.Inline)
	if b.Inline == "" {
		path := dockerfilePath(b)
		name = filepath.Base(path)
		var err error
		if text, err = input.ReadFile(path, input.MaxText); err != nil {
			return err
		}
		ignored, err := input.ReadFile(path+".dockerignore", input.MaxText)
		if err == nil {
			files.Add(name+".dockerignore", &types.Stat{ModTime: now}, ignored)
		} else if !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	files.Add(name, &types.Stat{ModTime: now}, text)
	opts.LocalMounts["dockerfile"] = slashed{files}
	opts.FrontendAttrs["filename"] = name
	opts.FrontendAttrs["dockerfilekey"] = "dockerfile"
	return nil
}

// slashed converts paths for package staticfs, which does not know the separator of Windows.
type slashed struct{ fsutil.FS }

func (s slashed) Walk(ctx context.Context, target string, fn fs.WalkDirFunc) error {
	return s.FS.Walk(ctx, filepath.ToSlash(target), fn)
}

// addDirectory gives BuildKit access to a directory.
func addDirectory(opts *buildkit.SolveOpt, name, dir string) error {
	files, err := fsutil.NewFS(dir)
	if err != nil {
		return err
	}
	opts.LocalMounts[name] = files
	return nil
}

// sharedKey identifies a directory between builds. The engine keeps its files, and asks only
// for what has changed.
func sharedKey(dir string) string {
	host, _ := os.Hostname()
	return host + ":" + dir
}

func ulimitsAttr(all []api.Ulimit) string {
	var list []string
	for _, u := range all {
		list = append(list, fmt.Sprintf("%s=%d:%d", u.Name, u.Soft, u.Hard))
	}
	return strings.Join(list, ",")
}

// hosts converts HOST:ADDRESS to HOST=ADDRESS. The address host-gateway is the engine's host.
func (k *buildKit) hosts(list []string) (string, error) {
	var all []string
	for _, entry := range list {
		host, addr, _ := strings.Cut(entry, ":")
		if addr == "host-gateway" {
			if addr = k.gateway; addr == "" {
				return "", fmt.Errorf("extra host %s: the engine does not report the address of its host; write the address instead of host-gateway", host)
			}
		}
		all = append(all, host+"="+addr)
	}
	return strings.Join(all, ","), nil
}

// addPlatforms sets the platforms. Only containerd's image store keeps one image for several.
func (k *buildKit) addPlatforms(attrs map[string]string, b *api.ImageBuild) (warnings []string) {
	platforms := b.Platforms
	if b.Platform != "" {
		platforms = []string{b.Platform}
	}
	if len(platforms) > 1 && !k.containerd {
		one := platforms[0]
		if slices.Contains(platforms, k.platform) {
			one = k.platform
		}
		platforms = []string{one}
		warnings = append(warnings, fmt.Sprintf("built only for %s; for several platforms, turn on the engine's containerd image store", one))
	}
	if len(platforms) > 0 {
		attrs["platform"] = strings.Join(platforms, ",")
	}
	return warnings
}

// addCaches sets where BuildKit reads and writes its cache. Without containerd's image store, an engine
// can only write the cache into the image.
func (k *buildKit) addCaches(opts *buildkit.SolveOpt, b *api.ImageBuild) (warnings []string) {
	for _, entry := range b.CacheFrom {
		opts.CacheImports = append(opts.CacheImports, cacheEntry(entry))
	}
	to := b.CacheTo
	if inline := b.Args["BUILDKIT_INLINE_CACHE"]; inline != nil && *inline == "1" {
		to = append(slices.Clone(to), "type=inline")
	}
	for _, entry := range to {
		e := cacheEntry(entry)
		if e.Type != "inline" && !k.containerd {
			warnings = append(warnings, fmt.Sprintf("cache_to %s ignored; the engine writes it only with its containerd image store", entry))
			continue
		}
		opts.CacheExports = append(opts.CacheExports, e)
	}
	return warnings
}

// cacheEntry parses an image name, or a list such as type=local,src=DIR.
func cacheEntry(text string) buildkit.CacheOptionsEntry {
	fields, err := csv.NewReader(strings.NewReader(text)).Read()
	if err != nil || !strings.Contains(text, "=") {
		return buildkit.CacheOptionsEntry{Type: "registry", Attrs: map[string]string{"ref": text}}
	}
	attrs := map[string]string{}
	for _, field := range fields {
		key, value, _ := strings.Cut(field, "=")
		attrs[strings.ToLower(strings.TrimSpace(key))] = value
	}
	kind := cmp.Or(attrs["type"], "registry")
	delete(attrs, "type")
	return buildkit.CacheOptionsEntry{Type: kind, Attrs: attrs}
}
