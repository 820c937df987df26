package change_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestOldFileOfSwarm(t *testing.T) {
	const (
		held    = "services: {a: {image: 'a:1', volumes: ['/srv/a:/data'], deploy: {placement: {constraints: [node.hostname==n1]}}}}"
		capital = "services: {a: {image: 'a:1', volumes: ['data:/data']}}\nvolumes: {data: {name: Shop_data}}"
	)
	for name, tt := range map[string]struct {
		before, after string
		want          []string
	}{
		"without the constraint": {held, "services: {a: {image: 'a:1', volumes: ['/srv/a:/data']}}",
			[]string{"service shop_a loses the constraint for its node, and writes to /srv/a there"}},
		"with the constraint": {held, strings.Replace(held, "a:1", "a:2", 1), nil},
		"an env_file that is read anew": {
			`services: {a: {image: 'a:1', environment: ['A="x"', "B='x'", 'C=x #y', 'D=xy', 'E="x"']}}`,
			`services: {a: {image: 'a:1', environment: [A=x, B=x, C=x, D=x, 'E="x"']}}`,
			[]string{"service shop_a: quotes or a comment are no longer a part of the value of A, B, C"}},
		"a stack that had capitals": {capital, strings.Replace(capital, "name: Shop_data", "", 1), []string{
			"service shop_a has its data in the volume Shop_data, and would start with an empty shop_data: give the volume `name: Shop_data` in the compose file"}},
	} {
		c := newCluster(t, 2, 1)
		c.do(c.file(tt.before))
		var got []string
		if plan, err := c.plan(c.file(tt.after)); err != nil {
			got = []string{fmt.Sprint(err)}
		} else {
			for _, warning := range plan.Consequences().Warnings {
				first, _, _ := strings.Cut(warning, ". ")
				got = append(got, first)
			}
		}
		if diff := cmp.Diff(tt.want, got); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
	}
}
