package e2e

import (
	"slices"
	"strings"
	"testing"
)

func init() {
	cases = append(cases,
		userCase{"service-name-dots", testServiceNameDots},
		userCase{"unset-variable-in-path", testUnsetVariable},
	)
}

// testServiceNameDots has services with the names of hosts, an override file with a name of its own
// kind, a variable that is given twice, and one without a value.
func testServiceNameDots(t *testing.T, d *desk) {
	out := d.do(t, []string{"dots_siem.manager: created"}, "deploy", "dots")
	if strings.Contains(out, "VERSION") || strings.Contains(out, "MAILER") {
		t.Errorf("a variable that has no value, or is given twice, is no reason to warn:\n%s", out)
	}
	d.mustServe(t, "dots_siem.indexer")
	manager := d.mustServe(t, "dots_siem.manager")[0]
	want := d.vip(t, "dots_siem.indexer")
	for _, name := range []string{"siem.indexer", "dots_siem.indexer"} {
		if got := d.resolve(t, manager, name); !slices.Equal(got.Addrs, []string{want}) {
			t.Errorf("%s resolves to %+v, want %s", name, got, want)
		}
	}
	env, err := get[[]string](d.inside(t, manager).http(requestTime), "http://127.0.0.1:8080/environment")
	if err != nil {
		t.Fatal(err)
	}
	hasVersion := slices.ContainsFunc(env, func(kv string) bool { return strings.HasPrefix(kv, "VERSION") })
	if !slices.Contains(env, "MAILER=smtp") || !slices.Contains(env, "FROM=override") || hasVersion {
		t.Errorf("environment %q", env)
	}
	d.do(t, []string{"dots_siem.manager.1"}, "service", "ps", "dots_siem.manager")
	d.do(t, []string{"dots_siem.manager.1"}, "why", "dots_siem.manager.1")
	d.do(t, []string{"unchanged"}, "deploy", "dots")
	d.do(t, nil, "stack", "rm", "dots")
}

// testUnsetVariable deploys a product's file without its .env.
func testUnsetVariable(t *testing.T, d *desk) {
	d.fail(t, []string{"compose.yaml:7:9: services.photos.volumes[0]:", "the variable UPLOAD_LOCATION is not set",
		"the variable DB_PASSWORD is not set", "the variable WEB_PORT is not set"}, "deploy", "photos")
}
