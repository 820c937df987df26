package risk_test

import (
	"fmt"
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/compose"
	"github.com/orch-dev/orch/pkg/plan/risk"
	"github.com/orch-dev/orch/pkg/plan/volume"
)

func mountsOf(project *compose.Project) (lines []string) {
	for _, s := range project.Services {
		for _, m := range s.Task.Mounts {
			line := fmt.Sprintf("%s: %s at %s", s.Name, path.Join(m.Source, m.Subpath), m.Target)
			if m.ReadOnly {
				line += ", read-only"
			}
			lines = append(lines, line)
		}
	}
	slices.Sort(lines)
	return lines
}

// One deploy of the file turns directories into mirrors with backups, on the node of their files. The next file is the same.
func TestOverrideReplacesDirectories(t *testing.T) {
	const nested = "web: {image: web, volumes: ['/srv/site:/site']}, thumbs: {image: thumbs, volumes: ['/srv/site/img:/img']}, " +
		"proxy: {image: proxy, volumes: ['/srv/site:/www:ro', '/etc/localtime:/etc/localtime:ro']}"
	const clock = "blog_proxy: /etc/localtime at /etc/localtime, read-only"
	for name, tt := range map[string]struct {
		services, engine string
		want             []string
	}{
		"a database": {"db: {image: 'postgres:17', volumes: ['/srv/data:/var/lib/postgresql/data']}", "20.10", []string{"blog_db: blog_db-data at /var/lib/postgresql/data"}},
		"two directories": {"web: {image: web, volumes: ['/srv/a/data:/a', '/srv/b/data:/b']}", "20.10",
			[]string{"blog_web: blog_web-data at /a", "blog_web: blog_web-data-2 at /b"}},
		"nested directories": {nested, "28.1",
			[]string{clock, "blog_proxy: blog_proxy-site at /www, read-only", "blog_thumbs: blog_proxy-site/img at /img", "blog_web: blog_proxy-site at /site"}},
		"an engine without subpaths": {nested, "20.10", []string{
			clock, "blog_proxy: blog_proxy-site at /www, read-only", "blog_proxy: blog_thumbs-img at /www/img, read-only",
			"blog_thumbs: blog_thumbs-img at /img", "blog_web: blog_proxy-site at /site", "blog_web: blog_thumbs-img at /site/img",
		}},
		"data in read-only code": {"web: {image: web, volumes: ['/srv/app/up:/up']}, proxy: {image: proxy, volumes: ['/srv/app:/www:ro']}", "28.1",
			[]string{"blog_proxy: /srv/app at /www, read-only", "blog_proxy: blog_web-up at /www/up, read-only", "blog_web: blog_web-up at /up"}},
		"data beside its own code": {"web: {image: web, volumes: ['/srv/app:/app:ro', '/srv/app/up:/up']}, db: {image: db, volumes: ['/srv/app/db:/db']}", "28.1",
			[]string{"blog_db: blog_db at /db", "blog_web: /srv/app at /app, read-only", "blog_web: blog_web-up at /up"}},
		"a file": {"web: {image: web, volumes: ['/srv/app.db:/app/app.db']}", "28.1", []string{"blog_web: blog_web-app.db/app.db at /app/app.db"}},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCluster(t, 3, 0)
			for id := range c.Snapshot.Nodes {
				c.editNode(id, func(n *api.Node) { n.Info.EngineVersion = tt.engine })
			}
			file := "services: {" + tt.services + "}"
			c.deploy(strings.ReplaceAll(file, "{image:", "{deploy: {placement: {constraints: [node.hostname==n2]}}, image:"))
			c.deploy(file)
			for range 2 {
				safe := c.override(risk.MirrorOffer{Size: 2 << 30})
				project := c.deploy(file, safe)
				compare(t, tt.want, mountsOf(project))
				if len(project.Mirrors) == 0 || strings.Count(safe, "backup:") != len(project.Mirrors) {
					t.Errorf("the file lacks a mirror or backups:\n%s", safe)
				}
				for _, spec := range project.Mirrors {
					m, origin := volume.Read(c.Snapshot).Mirror(spec.Volume), volume.OriginOf(c.Snapshot, spec.Volume)
					if origin == nil || !m.Current || m.Primary.Node != origin.Node {
						t.Errorf("the mirror is %+v, from %v", m, origin)
					}
				}
			}
		})
	}
}

func TestOverrideLeavesDirectories(t *testing.T) {
	for services, want := range map[string]string{
		"web: {image: web, volumes: ['/srv/a:/a'], deploy: {mode: global}}":              "/srv/a gets no named volume: each task of blog_web has its own",
		"web: {image: web, volumes: ['/srv/a:/a'], deploy: {replicas: 2}}":               "only if one node has them all",
		"web: {image: web, volumes: ['/srv/a:/a'], x-orch: {accept_risks: [data-loss]}}": "volumes: {}",
	} {
		c := newCluster(t, 3, 0)
		c.deploy("services: {" + services + "}")
		safe := c.override(risk.MirrorOffer{Size: 2 << 30})
		prose := strings.Join(strings.Fields(strings.ReplaceAll(safe, "#", "")), " ")
		if !strings.Contains(prose, want) || strings.Contains(safe, "\nservices:") {
			t.Errorf("the file lacks %q, or changes a service:\n%s", want, safe)
		}
	}
}
