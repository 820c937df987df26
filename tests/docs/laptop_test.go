package docs

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
)

// laptopScript makes the laptop's files in $DIR: a fresh clone with the changes of the working tree, and what ssh needs.
// The laptop has no route to a proxy, so its Go takes modules from this machine's cache, which gets them here.
const laptopScript = `
	mkdir -p $DIR/clone $DIR/bin
	git ls-files -z --cached --others --exclude-standard | tar -c --null --ignore-failed-read -T - | tar -x -C $DIR/clone
	go mod download
	MAKEFLAGS= make -s --eval 'nfpm: ; $(NFPM) --version' nfpm
	cd $DIR
	git -C clone init -q
	git -C clone -c user.name=test -c user.email=test@example.com -c commit.gpgsign=false commit -q --allow-empty -m clone
	ssh-keygen -q -t ed25519 -N '' -f key
	printf 'IdentityFile %s\nUserKnownHostsFile %s\nStrictHostKeyChecking accept-new\n' $DIR/key $DIR/known_hosts >ssh_config
	printf '#!/bin/sh\nexec %s -F %s "$@"\n' $(command -v ssh) $DIR/ssh_config >bin/ssh
	chmod +x bin/ssh
	for n in 1 2 3; do echo 10.0.0.$n n$n; done >hosts
	cat >profile <<-END
		export HOME=$DIR GOBIN=$DIR/bin PATH="$DIR/bin:$PATH" GOCACHE="$(go env GOCACHE)" GOMODCACHE="$(go env GOMODCACHE)"
		export GOPROXY="file://$(go env GOMODCACHE)/cache/download" GOSUMDB=off
		export CGO_ENABLED=0 GOFLAGS="-trimpath -buildvcs=false -ldflags=-w" # as make compiles, so that the cache is used
		mount --bind $DIR/hosts /etc/hosts
		cd $DIR/clone
	END`

// sshdScript lets the key on standard input log in to a machine.
const sshdScript = `set -e
	mkdir -p /run/sshd
	cat >/run/authorized_keys
	ssh-keygen -q -t ed25519 -N '' -f /run/host_key
	usermod -p '*' root
	/usr/sbin/sshd -f /dev/null -h /run/host_key -o AuthorizedKeysFile=/run/authorized_keys -o StrictModes=no`

// blogScript makes stand-ins for the images of the blog, which write into their volumes.
// tests/hosts and TestAppWordPress run the real programs.
const blogScript = `set -e
	cd $(mktemp -d)
	docker cp $(docker create traefik/whoami:v1.10):/whoami healthcheck.sh
	cp healthcheck.sh whoami
	cp healthcheck.sh curl
	standIn() {
		tar -c . | docker import -c 'ENTRYPOINT ["/whoami"]' -c 'EXPOSE 80' -c "VOLUME $2" -c "ENV PATH=/ WHOAMI_DATA=$2/$3" - $1
	}
	standIn wordpress:7 /var/www/html index.php
	standIn mariadb:11 /var/lib/mysql ibdata1
	cd`

// followOnLaptop installs orch from a fresh clone as the README says, and runs the README's commands for the laptop.
func followOnLaptop(t *testing.T) {
	text, err := os.ReadFile("../../README.md")
	if err != nil {
		t.Fatal(err)
	}
	install := regexp.MustCompile("`(go install [^`]+)`").FindSubmatch(text)
	if install == nil {
		t.Fatal("the README does not say how to install orch from a clone")
	}
	s := newSite(t)
	dir := filepath.Join(s.dir, "laptop")
	(&step{command: "set -e; DIR=" + dir + laptopScript}).run(t, s.here)
	key, err := os.ReadFile(filepath.Join(dir, "key.pub"))
	if err != nil {
		t.Fatal(err)
	}
	s.boot(t, []step{{on: []string{"n1", "n2", "n3"}}})
	for _, m := range s.machines {
		(&step{command: "echo '" + string(key) + "' | (" + sshdScript + ")"}).run(t, m.command)
	}
	(&step{command: blogScript}).run(t, s.machines["n1"].command)

	laptop := func(ctx context.Context, text string) *exec.Cmd {
		return exec.CommandContext(ctx, "nsenter", "--net", "-t", strconv.Itoa(s.gateway.Process.Pid),
			"unshare", "--mount", "sh", "-ec", ". "+dir+"/profile\n"+text)
	}
	(&step{command: string(install[1])}).run(t, laptop)
	for _, step := range readSteps(t, "README.md") {
		switch {
		case !step.onLaptop():
			continue
		case strings.HasPrefix(step.command, "orch cluster create"):
			step.command += " --yes" // in place of the reader's answer
			s.refusePrograms(t, step.command, laptop)
		case strings.HasPrefix(step.command, "cd "): // each command has a new shell, which reads the profile
			step.command += " && echo cd $PWD >>" + dir + "/profile"
		case strings.HasPrefix(step.command, "curl"):
			step.shows = []string{"HTTP/2 200"}
		case step.command == "orch risks":
			step.shows = []string{"n1 data-loss blog_db is down, and its data is gone: no backup of blog_db orch risks blog --compose"}
		}
		step.run(t, laptop)
		if step.command == "orch risks" { // its fixes need a store and mirrors, so tests/hosts types them
			break
		}
	}
	(&step{command: "dpkg-query -S /usr/bin/orch"}).run(t, s.machines["n3"].command) // Get started removes orch with apt
}

// withoutCapabilities makes a machine's shells start orch without any capability.
const withoutCapabilities = `printf '#!/bin/sh\nexec setpriv --bounding-set=-all --inh-caps=-all /usr/bin/orch "$@"\n' >/usr/local/sbin/orch
	chmod +x /usr/local/sbin/orch`

// refusePrograms runs the set-up while the last machine cannot load eBPF programs. No machine may get into a cluster.
func (s *site) refusePrograms(t *testing.T, create string, laptop func(context.Context, string) *exec.Cmd) {
	(&step{command: withoutCapabilities}).run(t, s.machines["n3"].command)
	refused := step{command: create, shows: []string{"orch: failed to test orch's eBPF programs on root@n3: ... because orch lacks CAP_BPF, ..."}}
	refused.run(t, laptop)
	(&step{command: "rm /usr/local/sbin/orch"}).run(t, s.machines["n3"].command)
	for _, m := range s.machines {
		(&step{command: `! grep '"clusterID": *"[^"]' /var/lib/orch/node.json`}).run(t, m.command)
	}
}
