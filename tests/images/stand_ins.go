package images

import (
	"fmt"
	"path"
	"strconv"
	"strings"

	"github.com/orch-dev/orch/tests/images/public"
)

// StandInVariable is set in the image of each stand-in. It names the server, which start/docker-entrypoint.sh starts.
const StandInVariable = "STAND_IN_SERVER"

// standIn makes an app's image like a public one: it has the same volumes, variables and command.
type standIn struct {
	of     public.Image
	server string
	more   []string // lines of a Dockerfile
}

var standIns = map[App]standIn{
	MariaDB:      {public.MariaDB, "mariadbd", []string{"EXPOSE 3306"}},
	MongoDB:      {public.MongoDB, "mongod", []string{"EXPOSE 27017"}},
	MySQL:        {public.MySQL, "mysqld", []string{"EXPOSE 3306"}},
	PostgreSQL:   {public.Postgres17, "postgres", []string{"EXPOSE 5432"}},
	PostgreSQL18: {public.Postgres18, "postgres", []string{"EXPOSE 5432"}},
	Redis:        {public.Redis, "redis-server", []string{"EXPOSE 6379", "WORKDIR " + public.Redis.DataDir}},
	WordPress:    {public.WordPress, "apache2-foreground", []string{"EXPOSE 80", "WORKDIR " + public.WordPress.DataDir}},
}

// standInSettings returns lines of a Dockerfile. An app that is no stand-in has none.
func (a App) standInSettings() []string {
	s, isStandIn := standIns[a]
	if !isStandIn {
		return nil
	}
	return append([]string{
		"VOLUME " + strings.Join(s.of.Volumes, " "),
		"ENV " + StandInVariable + "=" + s.server + " " + strings.Join(s.of.Env, " "),
		`ENTRYPOINT ["docker-entrypoint.sh"]`,
		fmt.Sprintf("CMD [%q]", s.server),
	}, s.more...)
}

// StandInFor returns the app that stands in for a public image with any tag, such as postgres:16-alpine.
func StandInFor(image string) (_ App, found bool) {
	repository, tag, _ := strings.Cut(path.Base(image), ":")
	if repository == "postgres" {
		return postgresFor(tag), true
	}
	for app, s := range standIns {
		if strings.HasPrefix(s.of.Name, repository+":") {
			return app, true
		}
	}
	return "", false
}

// postgresFor chooses the paths by the version in a tag. A tag without a version means the newest.
func postgresFor(tag string) App {
	major, _, _ := strings.Cut(strings.ReplaceAll(tag, "-", "."), ".")
	if version, err := strconv.Atoi(major); err == nil && version < 18 {
		return PostgreSQL
	}
	return PostgreSQL18
}
