package compose_test

import (
	"slices"
	"strings"
	"testing"
)

func TestNoWarningWithoutUse(t *testing.T) {
	project, err := load(t, nil, `
version: "3.8"
services:
  web:
    image: i
    networks: [front]
    environment: [A=1, A=2]
    restart: always
    deploy: {restart_policy: {delay: 1s}}
    ports: [{name: http, target: 80, app_protocol: http}]
    volumes: ["/srv/a:/a:z", {type: bind, source: /srv/b, target: /b, bind: {selinux: Z}}]
    develop: {watch: [{action: rebuild, path: .}]}
  alone: {image: i, network_mode: bridge}
  debug: {image: i, profiles: [debug], cpu_quota: 1000, volumes: ["dumps:/dumps"], secrets: [key]}
networks: {front: {driver: bridge, attachable: true}, spare: {ipam: {driver: default}}}
volumes: {dumps: {}}
secrets: {key: {environment: KEY}}
`)
	if err != nil {
		t.Fatal(err)
	}
	if len(project.Warnings) > 0 {
		t.Error(messages(project.Warnings))
	}
	if got := project.Request().Relabel; !slices.Equal(got, []string{"/srv/a", "/srv/b"}) {
		t.Errorf("the paths that need a label are %q", got)
	}
}

func TestWarningsWithUse(t *testing.T) {
	for text, want := range map[string]string{
		"services: {a: {image: i, network_mode: bridge}, b: {image: i}}":                                       "services.a.network_mode: the service joins the stack's default network",
		"services: {a: {image: i, profiles: [x, y]}}":                                                          "no service is deployed",
		"services: {a: {image: i, profiles: [x]}, a.b: {image: i, cpu_quota: 1000}}":                           "services.a.b.cpu_quota",
		"services: {a: {image: i, profiles: [x], cpu_quota: 1000}, b: {extends: a, profiles: !reset []}}":      "services.a.cpu_quota",
		"services: {a: {image: i}}\nvolumes: {data: {x-orch: {copies: 2, size: 1GB}}}":                         "nothing is mirrored",
		"services: {a: {image: i, networks: [n]}}\nnetworks: {n: {ipam: {config: [{subnet: 172.20.0.0/24}]}}}": "networks.n.ipam",
	} {
		project, err := load(t, nil, text)
		if err != nil {
			t.Fatalf("%s: %v", text, err)
		}
		if got := messages(project.Warnings); !strings.Contains(got, want) {
			t.Errorf("%s\ngot %q, want %q", text, got, want)
		}
	}
}
