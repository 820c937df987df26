package main

import (
	"errors"
	"flag"
	"fmt"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/tests/bench/figures"
	"github.com/orch-dev/orch/tests/bench/programs"
)

// shape is what a cluster has. Its first stack is "shop", which also has the services that the script names.
type shape struct {
	stacks   int
	services int // of each stack
	running  int // services with a task, in the whole cluster; the others have no replicas
	releases int // of the first stack

	secrets, configs, ports, hosts, volumes, networks int // of each service
}

func (s *shape) addFlags(flags *flag.FlagSet) {
	flags.IntVar(&s.stacks, "stacks", 1, "stacks")
	flags.IntVar(&s.services, "services", 20, "services of each stack")
	flags.IntVar(&s.running, "running", 1, "how many of the services have a task")
	flags.IntVar(&s.releases, "releases", 2, "releases of the first stack; the rows of rollbacks need 2")
	flags.IntVar(&s.secrets, "secrets", 3, "secrets of each service")
	flags.IntVar(&s.configs, "configs", 2, "configs of each service")
	flags.IntVar(&s.ports, "ports", 5, "published ports of each service")
	flags.IntVar(&s.hosts, "hosts", 1, "host names of each service")
	flags.IntVar(&s.volumes, "volumes", 1, "volumes of each service")
	flags.IntVar(&s.networks, "networks", 0, "networks of each service, beside that of its stack")
}

func (s shape) String() string {
	all := s.stacks * s.services
	count := func(each int) string { return figures.Count(all * each) }
	return fmt.Sprintf("%s services (stacks: %d, releases: %d, secrets and configs: %s, ports: %s, host names: %s, volumes: %s)",
		count(1), s.stacks, s.releases, count(s.secrets+s.configs), count(s.ports), count(s.hosts), count(s.volumes))
}

// dimension is the direction in which a cluster grows.
type dimension string

const (
	inServices dimension = "services"
	inStacks   dimension = "stacks"
	inParts    dimension = "parts"
)

func (d *dimension) String() string { return string(*d) }

// Set implements flag.Value.
func (d *dimension) Set(text string) error {
	switch *d = dimension(text); *d {
	case inServices, inStacks, inParts:
		return nil
	}
	return errors.New("give services, stacks or parts")
}

// grown returns a larger shape. Tasks and releases grow in each dimension.
func (s shape) grown(d dimension, times int) shape {
	s.running *= times
	s.releases = min(s.releases*times, api.MaxReleases)
	switch d {
	case inServices:
		s.services *= times
	case inStacks:
		s.stacks *= times
	case inParts:
		for _, count := range []*int{&s.secrets, &s.configs, &s.ports, &s.hosts, &s.volumes, &s.networks} {
			*count *= times
		}
	}
	return s
}

func stackName(stack int) string {
	if stack == 0 {
		return "shop"
	}
	return fmt.Sprint("stack", stack)
}

// named has the services that the script names. They are the same at each size.
const named = `
  web:
    image: IMAGE
    ports: ["8080:8080"]
    x-orch: {http: www.shop.test, reach: learn}
  db:
    image: IMAGE
    volumes: ["data:/data"]
    deploy: {placement: {constraints: [node.role == worker]}}
  next:
    image: IMAGE
    deploy: {replicas: 0}
    environment: {VERSION: "${VERSION:-1}"}
`

const jobs = `jobs: {report: {image: IMAGE, command: [job], triggers: {schedule: [{cron: "0 0 29 2 *"}]}}}
`

// withImage gives the services of a compose file an image that no registry is asked for.
func withImage(text string) string {
	image := "image: '" + programs.Image("v1") + "'"
	text = strings.ReplaceAll(text, "image: IMAGE,", image+", pull_policy: never,")
	return strings.ReplaceAll(text, "image: IMAGE", image+"\n    pull_policy: never")
}

// firstPort is the lowest published port of the numbered services.
const firstPort = 10000

// file returns the compose file of a stack. Its secrets and configs read the file "content" beside it.
func (s shape) file(stack int) string {
	var services, secrets, configs, volumes, networks strings.Builder
	if stack == 0 {
		services.WriteString(named)
		volumes.WriteString("data: {}, ")
	}
	for i := range s.services {
		serial := stack*s.services + i
		// list returns the service's items of one kind. Their names go into the formats.
		list := func(count int, use string, section *strings.Builder, definition string) string {
			var items []string
			for n := range count {
				name := fmt.Sprintf("s%d-%d", serial, n)
				items = append(items, strings.ReplaceAll(use, "NAME", name))
				if section != nil {
					fmt.Fprintf(section, "%s: %s, ", name, definition)
				}
			}
			return strings.Join(items, ", ")
		}
		replicas := 0
		if serial < s.running {
			replicas = 1
		}
		fmt.Fprintf(&services, "  s%d:\n    image: IMAGE\n    deploy: {replicas: %d}\n", i, replicas)
		fmt.Fprintf(&services, "    secrets: [%s]\n", list(s.secrets, "NAME", &secrets, "{file: content}"))
		fmt.Fprintf(&services, "    configs: [%s]\n", list(s.configs, "NAME", &configs, "{file: content}"))
		fmt.Fprintf(&services, "    volumes: [%s]\n", list(s.volumes, "'NAME:/data/NAME'", &volumes, "{}"))
		fmt.Fprintf(&services, "    networks: [default, %s]\n", list(s.networks, "NAME", &networks, "{}"))
		fmt.Fprintf(&services, "    ports: [%s]\n", s.portsOf(serial))
		if s.hosts > 0 {
			fmt.Fprintf(&services, "    x-orch: {http: [%s]}\n", list(s.hosts, "{host: NAME.shop.test, port: 8080}", nil, ""))
		}
	}
	text := fmt.Sprintf("services:\n%ssecrets: {%s}\nconfigs: {%s}\nvolumes: {%s}\nnetworks: {%s}\n", &services, &secrets, &configs, &volumes, &networks)
	if stack == 0 {
		text += "name: shop\n" + jobs
	}
	return withImage(text)
}

func (s shape) portsOf(serial int) string {
	var ports []string
	for n := range s.ports {
		ports = append(ports, fmt.Sprintf("'%d:%d'", firstPort+serial*s.ports+n, 8080+n))
	}
	return strings.Join(ports, ", ")
}
