package e2e

import (
	"context"
	"encoding/base64"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/client"

	"github.com/orch-dev/orch/pkg/lab"
	"github.com/orch-dev/orch/pkg/plan/doctor"
)

// privateRegistry wants a password. It has the same address in the network namespace of each engine.
type privateRegistry struct {
	*probeRegistry
	noLayers, off atomic.Bool
	askedWhileOff atomic.Int64
}

const privateRegistryAddr, registryUser, registryPassword = "127.0.0.1:5000", "ada", "only-for-tests"

func (r *privateRegistry) ServeHTTP(w http.ResponseWriter, req *http.Request) {
	switch user, password, _ := req.BasicAuth(); {
	case r.off.Load():
		r.askedWhileOff.Add(1)
		w.WriteHeader(http.StatusNotFound)
	case user != registryUser || password != registryPassword:
		w.Header().Set("WWW-Authenticate", `Basic realm="test"`)
		w.WriteHeader(http.StatusUnauthorized)
	case r.noLayers.Load() && strings.HasSuffix(req.URL.Path, contentDigest(r.layer)):
		w.WriteHeader(http.StatusNotFound)
	default:
		r.probeRegistry.ServeHTTP(w, req)
	}
}

// imagesStack has a built image, and a sidecar with an image of the registry. Only n1 builds, and it gets no copy.
const imagesStack = `services:
  db:
    build: .
    image: ` + sourceImage + `
    volumes: ["data:/data"]
    stop_grace_period: 1s
    deploy: {placement: {constraints: [node.hostname != n1]}, update_config: {monitor: 0s}}
  side:
    image: ` + privateRegistryAddr + `/probe:1
    pull_policy: always
    network_mode: service:db
    environment: {PORT: "8081"}
    stop_grace_period: 1s
    deploy: {replicas: "${SIDECARS}", update_config: {monitor: 0s}}
volumes:
  data: {x-orch: {copies: 2, size: 320m}}
`

// Each node has an engine of its own. The second copy's node gets all images by itself, so a failover needs no registry.
func TestSpareImages(t *testing.T) {
	t.Parallel()
	needMirrors(t)
	registry := &privateRegistry{probeRegistry: newProbeRegistry(t)}
	engines, sockets := map[string]*ownEngine{}, map[string]string{}
	for _, node := range []string{"n1", "n2", "n3"} {
		engines[node] = startEngine(t)
		sockets[node] = engines[node].socket
		engines[node].serve(t, privateRegistryAddr, registry)
	}
	c := newCluster(t, lab.Options{Datapath: lab.DatapathTC, Engines: sockets})
	t.Cleanup(func() { // ends the containers and mounts of these engines
		for node := range engines {
			mustDo(t, c.Kill(context.Background(), node))
		}
	})
	src := newSource(t, imagesStack)
	login := base64.StdEncoding.EncodeToString([]byte(registryUser + ":" + registryPassword))
	src.write(t, "config.json", fmt.Sprintf(`{"auths": {%q: {"auth": %q}}}`, privateRegistryAddr, login))
	c.Setenv("DOCKER_CONFIG", src.dir)
	c.Setenv("DOCKER_HOST", sockets["n1"])
	deploy := func(version string) {
		t.Helper()
		src.write(t, "version", version)
		c.run(t, "n1", "deploy", "--with-registry-auth", "-c", filepath.Join(src.dir, "compose.yaml"), "shop")
	}
	awaitImages := func(node string) {
		t.Helper()
		built, err := engines["n1"].ImageInspect(t.Context(), sourceImage)
		mustDo(t, err)
		for _, image := range []string{built.ID, registry.id, "orch/sandbox:1"} {
			await(t, 2*patience, node+" has the image "+image, func() error {
				_, err := engines[node].ImageInspect(t.Context(), image)
				return err
			})
		}
	}

	// No task needs the registry's image yet, so only the second copy's node pulls it.
	registry.noLayers.Store(true)
	src.write(t, "compose.yaml", strings.Replace(imagesStack, "network_mode: service:db", `volumes: ["data:/data:ro"]`, 1))
	c.Setenv("SIDECARS", "0")
	deploy("1")
	primary, second := c.awaitMirrors(t, "n1", "shop_data")
	c.awaitFaults(t, "n1", "volume", "image", finding{doctor.Cluster, doctor.Warn, "shop_side cannot fail over to " + second, "tries again", "a-mirror-has-one-copy-or-is-full"})
	registry.noLayers.Store(false)
	c.awaitFaults(t, "n1", "volume", "image")
	awaitImages(second)

	c.run(t, "n1", "service", "rm", "shop_side")
	src.write(t, "compose.yaml", strings.Replace(imagesStack, `replicas: "${SIDECARS}", `, "", 1))
	registry.push("/probe", "v2")
	deploy("2")
	awaitImages(second)
	c.run(t, "n1", "image", "prune")
	c.awaitMirrors(t, "n1", "shop_data")

	registry.off.Store(true)
	mustDo(t, c.Kill(t.Context(), primary))
	built, err := engines["n1"].ImageInspect(t.Context(), sourceImage)
	mustDo(t, err)
	_, err = engines["n1"].ImageRemove(t.Context(), built.ID, client.ImageRemoveOptions{Force: true})
	mustDo(t, err)
	for _, service := range []string{"shop_db", "shop_side"} {
		await(t, 2*patience, service+" serves on "+second, func() error {
			tasks, err := c.serving(t.Context(), "n1", service)
			if err == nil && (len(tasks) != 1 || tasks[0].NodeName != second) {
				err = fmt.Errorf("it is on %v", nodesOf(tasks))
			}
			return err
		})
	}
	if asked := registry.askedWhileOff.Load(); asked > 0 {
		t.Errorf("the failover has sent %d requests to the registry", asked)
	}
	c.unusedMirrorStays(t, engines[second])
}

// unusedMirrorStays removes the tasks of a mirror, and then everything that the primary's engine lets a user prune.
func (c *cluster) unusedMirrorStays(t *testing.T, e *ownEngine) {
	t.Helper()
	volumes, err := e.VolumeList(t.Context(), client.VolumeListOptions{Filters: client.Filters{}.Add("label", "orch.volume=shop_data")})
	if err != nil || len(volumes.Items) != 1 {
		t.Fatalf("the engine has the volumes %v: %v", volumes.Items, err)
	}
	file := filepath.Join(volumes.Items[0].Mountpoint, "rows")
	mustDo(t, os.WriteFile(file, []byte("rows"), 0o600))
	c.run(t, "n1", "service", "rm", "shop_side", "shop_db")
	await(t, patience, "only the guard runs", func() error {
		running, err := e.containers(t.Context(), c.Options().Name, false)
		if err == nil && (len(running) != 1 || running[0].Labels["orch.guard"] == "") {
			err = fmt.Errorf("%+v", running)
		}
		return err
	})
	_, err = e.ContainerPrune(t.Context(), client.ContainerPruneOptions{})
	mustDo(t, err)
	if _, err := e.VolumeRemove(t.Context(), volumes.Items[0].Name, client.VolumeRemoveOptions{}); !errdefs.IsConflict(err) {
		t.Errorf("docker volume rm: got %v, want a refusal", err)
	}
	_, err = os.Stat(file)
	mustDo(t, err)
}
