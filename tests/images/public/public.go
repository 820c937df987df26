// Package public says where the common public images keep their data. The stand-ins of tests/images declare the same
// volumes, and tests of planners use the table without an engine.
package public

// Image has the facts of a public image that decide where its data is.
type Image struct {
	// Name is the repository and the tag.
	Name string
	// Volumes are the paths of the Dockerfile's VOLUME lines. Each one that a task does not mount becomes an anonymous
	// volume, also below another mount.
	Volumes []string
	// DataDir is the directory to which the program writes by default. It is in the first of Volumes.
	// The other volumes stay empty.
	DataDir string
	// Env has the image's variables that name DataDir. A task's spec does not show them.
	Env []string
	// Source is the Dockerfile: the repository on GitHub, its commit, and the path.
	Source string
}

var (
	// WordPress unpacks its whole program into the volume at the first start, unless index.php is there.
	WordPress = Image{
		Name:    "wordpress:7",
		Volumes: []string{"/var/www/html"},
		DataDir: "/var/www/html",
		Source:  "docker-library/wordpress@bf223d1c2 latest/php8.3/apache/Dockerfile",
	}
	// MySQL follows the server's option --datadir.
	MySQL = Image{
		Name:    "mysql:8.4",
		Volumes: []string{"/var/lib/mysql"},
		DataDir: "/var/lib/mysql",
		Source:  "docker-library/mysql@7f30fdb 8.4/Dockerfile.oracle",
	}
	// MariaDB follows the server's option --datadir.
	MariaDB = Image{
		Name:    "mariadb:11",
		Volumes: []string{"/var/lib/mysql"},
		DataDir: "/var/lib/mysql",
		Source:  "MariaDB/mariadb-docker@1b6429b 11.8/Dockerfile",
	}
	// Postgres17 has the layout of all versions up to 17. With a mount at /var/lib/postgresql, the data is in an
	// anonymous volume, and the mount has only the empty directory data.
	Postgres17 = Image{
		Name:    "postgres:17",
		Volumes: []string{"/var/lib/postgresql/data"},
		DataDir: "/var/lib/postgresql/data",
		Env:     []string{"PGDATA=/var/lib/postgresql/data"},
		Source:  "docker-library/postgres@6edb0a8c4d 17/trixie/Dockerfile",
	}
	// Postgres18 exits at its first start if /var/lib/postgresql/data is a mount, or if the volume has a database in
	// another directory. With another PGDATA it checks neither, and its own volume may stay empty.
	Postgres18 = Image{
		Name:    "postgres:18",
		Volumes: []string{"/var/lib/postgresql"},
		DataDir: "/var/lib/postgresql/18/docker",
		Env:     []string{"PGDATA=/var/lib/postgresql/18/docker"},
		Source:  "docker-library/postgres@6edb0a8c4d 18/trixie/Dockerfile",
	}
	// MongoDB follows the server's option --dbpath. Only a server with --configsvr writes to /data/configdb.
	MongoDB = Image{
		Name:    "mongo:8",
		Volumes: []string{"/data/db", "/data/configdb"},
		DataDir: "/data/db",
		Env:     []string{"HOME=/data/db"},
		Source:  "docker-library/mongo@2c69a57b9 8.0/Dockerfile",
	}
	// Redis writes to its working directory. By default the volume stays empty until the first snapshot, which can
	// take an hour. With --appendonly yes, it has files from the start.
	Redis = Image{
		Name:    "redis:7",
		Volumes: []string{"/data"},
		DataDir: "/data",
		Source:  "redis/docker-library-redis@e5650da9 7.4/debian/Dockerfile",
	}
)

// All lists the images.
var All = []Image{WordPress, MySQL, MariaDB, Postgres17, Postgres18, MongoDB, Redis}
