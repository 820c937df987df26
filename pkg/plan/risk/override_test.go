package risk_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/compose"
	"github.com/orch-dev/orch/pkg/plan/overview"
	"github.com/orch-dev/orch/pkg/plan/risk"
)

func (c *cluster) override(offer risk.MirrorOffer) string {
	offers := map[string]risk.MirrorOffer{}
	converted := risk.Convert(c.Snapshot, "blog", func(v *api.VolumeImport) (bool, error) { return strings.HasSuffix(v.Sources[0].Path, ".db"), nil })
	for _, name := range risk.Unmirrored(converted.Snapshot, "blog") {
		offers[name] = offer
	}
	return risk.Override(c.Input, "blog", converted, offers, c.forecast())
}

// protection describes the mirrors, the backups and the further replicas of a project.
func protection(project *compose.Project) (lines []string) {
	for _, m := range project.Mirrors {
		lines = append(lines, fmt.Sprintf("%s: %s, self: %t", m.Volume, overview.Bytes(m.Size), m.SelfFlush))
	}
	for _, s := range project.Services {
		for _, p := range s.Backups {
			lines = append(lines, p.Volume+": "+p.String())
		}
		if s.Replicas > 1 {
			lines = append(lines, s.Name+" has replicas")
		}
	}
	return lines
}

// The file deploys as it stands. Printed again, it takes nothing away.
func TestOverride(t *testing.T) {
	const hourly = ": to offsite every 1h, kept for 14d"
	with := func(service string) string { return "services: {db: {" + service + "}}\nvolumes: {db: {}}" }
	for name, tt := range map[string]struct {
		file string
		want []string
	}{
		"MariaDB": {plainDB, []string{"blog_db: 2.0 GiB, self: true", "blog_db" + hourly + ", as a mysql dump"}},
		"PostgreSQL": {with("image: 'postgres:17', volumes: ['db:/var/lib/postgresql/data']"),
			[]string{"blog_db: 2.0 GiB, self: true", "blog_db" + hourly + ", as a postgres dump"}},
		"PostgreSQL that does not flush": {with("image: postgres, command: -c synchronous_commit=off, volumes: ['db:/var/lib/postgresql/data']"),
			[]string{"blog_db: 2.0 GiB, self: false", "blog_db" + hourly + ", as a postgres dump"}},
		"MySQL with unknown settings and no login": {with("image: mysql, volumes: ['db:/var/lib/mysql', '/srv/my:/etc/mysql/conf.d:ro']"),
			[]string{"blog_db: 2.0 GiB, self: false", "blog_db" + hourly}},
		"a database beside uploads": {
			"services: {db: {image: postgres, environment: [PGDATA=/data/pg], volumes: ['db:/data']}, web: {image: web, volumes: ['db:/data']}}\nvolumes: {db: {}}",
			[]string{"blog_db: 2.0 GiB, self: false", "blog_db" + hourly, "blog_db" + hourly},
		},
		"MongoDB": {with("image: mongo, volumes: ['db:/data/db']"), []string{"blog_db: 2.0 GiB, self: false", "blog_db" + hourly}},
		"a name that is another volume's key": {
			"services: {web: {image: web, volumes: ['aa:/a', '123:/b']}}\nvolumes: {aa: {name: '123'}, '123': {}}",
			[]string{"123: 2.0 GiB, self: false", "blog_123: 2.0 GiB, self: false", "123" + hourly, "blog_123" + hourly},
		},
		"the user's own settings": {dbService + "volumes: {db: {name: mine, x-orch: {copies: 2, size: 1g, backup: {to: other, every: 5m, keep: 1d}}}}",
			[]string{"mine: 1.0 GiB, self: false", "mine: to other every 5m, kept for 1d"}},
		"the user's own equal policy": {dbService + "volumes: {db: {name: mine, x-orch: {backup: {to: offsite, every: hourly, dump: mariadb}}}}",
			[]string{"mine: 2.0 GiB, self: true", "mine" + hourly + ", as a mysql dump"}},
		"accepted risks":  {plainDB + "\nx-orch: {accept_risks: [data-loss, no-backup]}", nil},
		"nothing to mend": {"services: {web: {image: web}}", nil},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCluster(t, 3, 0)
			c.deploy(tt.file)
			for range 2 {
				compare(t, tt.want, protection(c.deploy(tt.file, c.override(risk.MirrorOffer{Size: 2 << 30}))))
			}
		})
	}
}

func TestOverrideExplainsWhatItLeaves(t *testing.T) {
	const web = "services: {web: {image: web}}"
	c := newCluster(t, 3, 0)
	c.Stores[0].Service = "blog_db" // it cannot be backed up into itself
	c.deploy(plainDB, web)
	text := c.override(risk.MirrorOffer{Refusal: "no room\nservices: {}"})
	for _, want := range []string{"# blog_db gets no mirror: no room services: {}.", "there is no store", "# services:\n#   web:\n#     deploy: {replicas: 2}\n"} {
		if !strings.Contains(text, want) {
			t.Errorf("the file lacks %q:\n%s", want, text)
		}
	}
	compare(t, nil, protection(c.deploy(plainDB, web, text)))
}

// A user who takes the advice beside flush: always keeps that choice in the next file.
func TestOverrideOffersTheFasterFlush(t *testing.T) {
	const wordPress = "services: {web: {image: 'wordpress:7', volumes: ['files:/var/www/html']}}\nvolumes: {files: {}}"
	c := newCluster(t, 3, 0)
	c.deploy(wordPress)
	text := c.override(risk.MirrorOffer{Size: 2 << 30})
	prose := strings.Join(strings.Fields(strings.ReplaceAll(text, "#", "")), " ")
	for _, want := range []string{"unpacking WordPress takes 40 s or more", "With flush: self it takes about 1 s, but a failover loses"} {
		if !strings.Contains(prose, want) {
			t.Errorf("the file lacks %q:\n%s", want, text)
		}
	}
	c.deploy(wordPress, strings.Replace(text, "flush: always", "flush: self", 1))
	again := c.deploy(wordPress, c.override(risk.MirrorOffer{}))
	compare(t, "blog_files: 2.0 GiB, self: true", protection(again)[0])
}
