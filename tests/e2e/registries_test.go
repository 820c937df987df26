package e2e

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/moby/moby/client"
	"github.com/moby/moby/client/pkg/versions"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/lab"
)

// clusterOn returns a cluster with one manager, whose nodes have these engines.
func clusterOn(t *testing.T, engines ...*ownEngine) *cluster {
	t.Helper()
	sockets := map[string]string{}
	for i, e := range engines {
		sockets[fmt.Sprint("n", i+1)] = e.socket
	}
	c := newCluster(t, lab.Options{Nodes: len(engines), Managers: 1, Datapath: lab.DatapathTC, Engines: sockets})
	t.Cleanup(func() { // ends the containers of these engines
		for node := range sockets {
			mustDo(t, c.Kill(context.Background(), node))
		}
	})
	return c
}

// fileOf returns a compose file with a service for each name. Its tasks stay off the nodes in but.
func fileOf(t *testing.T, images map[string]string, but ...string) string {
	t.Helper()
	var constraints []string
	for _, node := range but {
		constraints = append(constraints, "node.hostname!="+node)
	}
	text := "services:\n"
	for name, image := range images {
		text += fmt.Sprintf("  %s: {image: %q, stop_grace_period: 1s, deploy: {placement: {constraints: [%s]}, update_config: {monitor: 0s}}}\n",
			name, image, strings.Join(constraints, ", "))
	}
	file := filepath.Join(t.TempDir(), "compose.yaml")
	mustDo(t, os.WriteFile(file, []byte(text), 0o600))
	return file
}

// has reports whether an engine has an image. In containerd's image store, a copy has an ID of its own.
func (e *ownEngine) has(t *testing.T, pushed pushedImage) bool {
	t.Helper()
	list, err := e.ImageList(t.Context(), client.ImageListOptions{All: true, Filters: client.Filters{}.Add("label", "name="+pushed.name)})
	mustDo(t, err)
	return len(list.Items) > 0
}

func (e *ownEngine) awaitImage(t *testing.T, image pushedImage) {
	t.Helper()
	await(t, 2*patience, "the engine has "+image.name, func() error {
		if !e.has(t, image) {
			return api.ErrImageNotHere
		}
		return nil
	})
}

// A pipeline deploys with a token that ends with its job. Later the task's machine dies.
func TestExpiredToken(t *testing.T) {
	t.Parallel()
	engines := []*ownEngine{startEngine(t), startEngine(t), startEngine(t)}
	registry, c := startTokenRegistry(t, engines...), clusterOn(t, engines...)
	before, now := registry.push(t, "web:1", runtime.GOARCH, dockerForm), registry.push(t, "web:2", runtime.GOARCH, dockerForm)
	c.logIn()
	c.run(t, "n1", "node", "drain", "n3")
	for _, image := range []pushedImage{before, now} {
		c.run(t, "n1", "deploy", "--with-registry-auth", "-c", fileOf(t, map[string]string{"web": image.name}, "n1"), "shop")
	}
	registry.expired.Store(true)

	// The leader's next round brings the copies.
	c.run(t, "n1", "node", "activate", "n3")
	lacksCopy := func() bool {
		out, _ := c.Orch(t.Context(), "n1", "risks", "shop") // its status tells the risks
		return strings.Contains(string(out), "no other node has its image "+now.name)
	}
	if !lacksCopy() && !engines[2].has(t, now) {
		t.Error("`orch risks` does not know that only n2 has the image")
	}
	engines[2].awaitImage(t, now)
	engines[2].awaitImage(t, before)
	if lacksCopy() || engines[0].has(t, now) {
		t.Errorf("`orch risks` misses the copy: %t; n1, which may not run it, has it: %t", lacksCopy(), engines[0].has(t, now))
	}

	mustDo(t, c.Kill(t.Context(), "n2"))
	servesOnN3 := func(image pushedImage) {
		t.Helper()
		await(t, 2*patience, image.name+" serves on n3", func() error {
			tasks, err := c.serving(t.Context(), "n1", "shop_web")
			if err == nil && (!slices.Equal(nodesOf(tasks), []string{"n3"}) || tasks[0].Spec.Image != image.name) {
				err = fmt.Errorf("it is on %v", nodesOf(tasks))
			}
			return err
		})
	}
	servesOnN3(now)
	c.run(t, "n1", "stack", "rollback", "shop")
	servesOnN3(before)

	// The expired login does not hide a public image.
	public := registry.push(t, "public/web:1", runtime.GOARCH, dockerForm)
	c.run(t, "n1", "service", "update", "--image", public.name, "shop_web")
	servesOnN3(public)
}

func TestRegistryLookups(t *testing.T) {
	t.Parallel()
	engines := []*ownEngine{startEngine(t), startEngine(t)}
	registry, c := startTokenRegistry(t, engines...), clusterOn(t, engines...)
	image := registry.push(t, "public/web:1", runtime.GOARCH, dockerForm)
	deploy := func(stack, name string, wantGets int64) {
		t.Helper()
		before := registry.gets.Load()
		c.run(t, "n1", "deploy", "-c", fileOf(t, map[string]string{"web": name}), stack)
		if gets := registry.gets.Load() - before; wantGets >= 0 && gets != wantGets {
			t.Errorf("the deploy of %s has asked for %d manifests, want %d", name, gets, wantGets)
		}
	}
	deploy("shop", image.name, -1)
	for _, e := range engines {
		e.awaitImage(t, image)
	}
	deploy("shop", image.name, 1)
	deploy("shop", image.name+"@"+image.digest, 0)
	deploy("shop", image.name+"@"+image.digest, 0)
	registry.limited.Store(true)
	deploy("other", image.name+"@"+image.digest, 0)
	before := registry.gets.Load()
	_, err := c.Orch(t.Context(), "n1", "deploy", "-c", fileOf(t, map[string]string{"web": privateRegistryAddr + "/public/new:1"}), "new")
	if gets := registry.gets.Load() - before; err == nil || gets != 1 || !strings.Contains(err.Error(), "rate limit") {
		t.Errorf("at the limit, a deploy asks for %d manifests, and ends with: %v", gets, err)
	}
	registry.limited.Store(false)

	t.Run("platforms", func(t *testing.T) {
		for stack, form := range map[string]manifestForm{"docker": dockerForm, "oci": ociForm} {
			own, foreign := registry.push(t, "public/own:"+stack, runtime.GOARCH, form), registry.push(t, "public/foreign:"+stack, "s390x", form)
			c.run(t, "n1", "deploy", "-c", fileOf(t, map[string]string{"own": own.name}), stack)
			if pin := c.mustServe(t, stack+"_own")[0].Spec.Pin; pin.Platforms != api.PlatformList("linux/"+runtime.GOARCH) {
				t.Errorf("%s has the pin %+v", own.name, pin)
			}
			out, err := c.Orch(t.Context(), "n1", "deploy", "--timeout", "30s", "-c", fileOf(t, map[string]string{"foreign": foreign.name}), stack+"2")
			if err == nil || !strings.Contains(string(out)+err.Error(), "linux/s390x") {
				t.Errorf("the deploy of %s: %v\n%s", foreign.name, err, out)
			}
		}
	})
}

// The engine has a mirror of Docker Hub, and a firewall drops the packets to Docker Hub itself. A proxy that never
// answers stands for that firewall. Engines wait for Docker Hub from version 25 on: see `make test-engines`.
func TestRegistryMirror(t *testing.T) {
	t.Parallel()
	const proxyAddr = "127.0.0.1:3128"
	e := startEngine(t)
	e.args = append(e.args, "--registry-mirror", "http://"+privateRegistryAddr)
	version, err := e.ServerVersion(t.Context(), client.ServerVersionOptions{})
	mustDo(t, err)
	callsHub, hasCalled := versions.GreaterThanOrEqualTo(version.Version, "25"), atomic.Bool{}
	if callsHub {
		e.args = append(e.args, "--https-proxy", "http://"+proxyAddr)
	}
	e.restart(t)
	e.serve(t, proxyAddr, http.HandlerFunc(func(_ http.ResponseWriter, req *http.Request) {
		hasCalled.Store(true)
		select {
		case <-req.Context().Done():
		case <-t.Context().Done():
		}
	}))
	startTokenRegistry(t, e).push(t, "public/web:1", runtime.GOARCH, dockerForm)
	c := clusterOn(t, e)
	c.run(t, "n1", "deploy", "-c", fileOf(t, map[string]string{"web": "public/web:1"}), "shop")
	c.mustServe(t, "shop_web")
	if callsHub && !hasCalled.Load() {
		t.Error("the engine has not waited for Docker Hub")
	}
}
