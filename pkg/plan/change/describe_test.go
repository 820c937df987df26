package change_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/change"
)

func TestDescribe(t *testing.T) {
	const file = `
services:
  web:
    image: web:%d
    command: [serve, --db, "postgres://app:%s@db", --api-token, %s, "${%s}"]
    environment: {DSN: %s, DB_PASSWORD: "${%s}"%s}
    labels: {basicauth: %s}
    ports: ["%d:80"]
    secrets: [key]
    volumes: [%s]
    stop_grace_period: %s
    deploy: {replicas: %d, resources: {limits: {memory: %s, cpus: %s}}, update_config: {order: %s}}
secrets: {key: {environment: %s}}
volumes: {data: {}}`
	c := newCluster(t, 3, 1)
	c.do(c.file(fmt.Sprintf(file, 1, "url-one", "arg-one", "PASSWORD", "dsn-one", "PASSWORD", "", "hash-one", 8080, "", "10s", 1, "64M", "0.5", "stop-first", "PASSWORD")))
	plan := c.do(c.file(fmt.Sprintf(file, 2, "url-two", "arg-two", "OTHER", "dsn-two", "OTHER", ", DEBUG: on", "hash-two", 8081, "'data:/data:ro'", "1m", 0, "1G", "2", "start-first", "OTHER")))
	want := []api.PlannedService{{Name: "shop_web", Action: api.ActionUpdated, Fields: []api.FieldChange{
		{Field: "command", From: api.Hidden, To: api.Hidden},
		{Field: "deploy.replicas", From: "1", To: "0"},
		{Field: "deploy.resources.limits.cpus", From: "0.5", To: "2"},
		{Field: "deploy.resources.limits.memory", From: "64 MiB", To: "1024 MiB"},
		{Field: "deploy.rollback_config.order", From: "stop-first", To: "start-first"},
		{Field: "deploy.update_config.order", From: "stop-first", To: "start-first"},
		{Field: "environment.DB_PASSWORD", From: api.Hidden, To: api.Hidden},
		{Field: "environment.DEBUG", To: api.Hidden},
		{Field: "environment.DSN", From: api.Hidden, To: api.Hidden},
		{Field: "image", From: "web:1", To: "web:2"},
		{Field: "labels.basicauth", From: api.Hidden, To: api.Hidden},
		{Field: "ports", From: "8080:80/tcp", To: "8081:80/tcp"},
		{Field: "secrets[/run/secrets/key].content", From: api.Hidden, To: api.Hidden},
		{Field: "stop_grace_period", From: "10s", To: "1m0s"},
		{Field: "volumes[/data]", To: "volume shop_data"},
		{Field: "volumes[/data].readOnly", To: "true"},
	}}}
	if diff := cmp.Diff(want, plan.Services); diff != "" {
		t.Errorf("services (-want +got):\n%s", diff)
	}
	secret := []api.PlannedObject{{Kind: "secret", Name: "shop_key", Action: api.ActionUpdated, Fields: []api.FieldChange{{Field: "content", From: api.Hidden, To: api.Hidden}}}}
	if diff := cmp.Diff(secret, plan.Objects); diff != "" {
		t.Errorf("objects (-want +got):\n%s", diff)
	}
	text, _ := json.Marshal(plan)
	for _, value := range []string{"hunter22", "swordfish", "-one", "-two"} {
		if strings.Contains(string(text), value) {
			t.Errorf("the plan shows %q: %s", value, text)
		}
	}
}

func TestLongUpdateIsPartial(t *testing.T) {
	c := newCluster(t, 3, 1)
	created, err := c.plan(c.file(stack("web: {image: 'web:1', deploy: {replicas: 1000}}")))
	if err != nil {
		t.Fatal(err)
	}
	c.commit(created.Changes...)
	c.step()
	var running []api.Change
	for _, task := range c.snap().Tasks {
		next := *task
		next.Status.State = api.TaskRunning
		running = append(running, api.Change{Task: &next})
	}
	c.commit(running...)
	c.settle()
	plan, err := c.plan(c.file(stack("web: {image: 'web:2', deploy: {replicas: 1000}}")))
	if err != nil {
		t.Fatal(err)
	}
	got := plan.Consequences()
	warns := len(got.Warnings) == 1 && strings.Contains(got.Warnings[0], "too many steps")
	if !got.Partial || len(got.Steps) == 0 || len(got.Steps) >= 2000 || len(got.Outages)+len(got.Waiting) > 0 || !warns {
		t.Errorf("partial %t after %d steps; %v %v %v", got.Partial, len(got.Steps), got.Outages, got.Waiting, got.Warnings)
	}
}

func TestPlanShowsNothingInternal(t *testing.T) {
	c := newCluster(t, 1, 1)
	describe := func(what string, edit api.Change) {
		t.Helper()
		plan, err := c.plan(change.Func(func(p *change.Plan) error { p.Add(edit); return nil }))
		if err != nil {
			t.Fatal(err)
		}
		if objects := plan.Describe().Objects; len(objects) > 0 {
			t.Errorf("%s shows as %v", what, objects)
		}
		c.commit(edit)
	}
	for _, class := range []api.FileClass{api.ClassRelease, api.ClassCertificate, api.ClassDoorKey} {
		describe("a new "+string(class), api.Change{File: &api.File{ID: "f", Class: class, Name: "f", Labels: map[string]string{"a": "1"}}})
		changed := *c.snap().Files["f"]
		changed.Labels = map[string]string{"a": "2"}
		describe("a changed "+string(class), api.Change{File: &changed})
		describe("a deleted "+string(class), api.DeleteFile(c.snap().Files["f"]))
	}
	record := &api.Record{Kind: "internal", ID: "r", Value: []byte("{}")}
	describe("a new record", api.Change{Record: record})
	describe("a deleted record", api.Change{Record: c.snap().Records[record.Key()], Delete: true})
}
