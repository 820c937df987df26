package docker

import (
	"reflect"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
)

// notApplication lists the fields of a spec that the application container's options do not show.
var notApplication = map[string]string{
	"Image": "the image is given by its content", "Pin": "chooses the image", "RegistryAuth": "is for pulling the image",
	"Hostname": "of the sandbox", "Domainname": "of the sandbox", "ExtraHosts": "in /etc/hosts", "NetworkMode": "changes the sandbox too",
	"DNS": "the node's name server asks them", "DNSSearch": "in /etc/resolv.conf", "DNSOptions": "in /etc/resolv.conf",
	"Reservations": "for the scheduler", "Singleton": "for the agent", "Forced": "for the leader", "Container": "has fields of its own",
	"Hooks": "the agent runs them", "ClusterSocket": "changes only a mount of the engine's socket",
}

// Each other field of a task's spec changes the container that the engine creates.
func TestEveryFieldReachesTheEngine(t *testing.T) {
	c := &Config{}
	base := newTask()
	base.Spec.Container = &api.ContainerOptions{}
	without, err := c.application(base, testImage)
	if err != nil {
		t.Fatal(err)
	}
	for _, of := range []func(*api.Task) reflect.Value{
		func(t *api.Task) reflect.Value { return reflect.ValueOf(&t.Spec).Elem() },
		func(t *api.Task) reflect.Value { return reflect.ValueOf(t.Spec.Container).Elem() },
	} {
		for i := range of(base).NumField() {
			name := of(base).Type().Field(i).Name
			if notApplication[name] != "" {
				continue
			}
			task := *base
			task.Spec.Container = &api.ContainerOptions{}
			fill(of(&task).Field(i))
			for n := range task.Spec.Files {
				task.Spec.Files[n].Variable = "" // a file; TestSecretVariableArrives has the other kind
			}
			with, err := c.application(&task, testImage)
			if err != nil {
				t.Fatalf("%s: %v", name, err)
			}
			if cmp.Equal(without, with, cmp.Exporter(func(reflect.Type) bool { return true })) {
				t.Errorf("the engine never learns of %s", name)
			}
		}
	}
}

// fill gives v and everything in it a value.
func fill(v reflect.Value) {
	switch v.Kind() {
	case reflect.String:
		v.SetString("volume") // also a type of mount
	case reflect.Bool:
		v.SetBool(true)
	case reflect.Int, reflect.Int64:
		v.SetInt(7_000_000_000)
	case reflect.Uint32:
		v.SetUint(7)
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		fill(v.Elem())
	case reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		fill(v.Index(0))
	case reflect.Map:
		value := reflect.New(v.Type().Elem()).Elem()
		fill(value)
		v.Set(reflect.MakeMap(v.Type()))
		v.SetMapIndex(reflect.ValueOf("key"), value)
	case reflect.Struct:
		for i := range v.NumField() {
			if v.Field(i).CanSet() {
				fill(v.Field(i))
			}
		}
	}
}
