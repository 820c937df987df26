package model

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/client"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/wait"
	"github.com/orch-dev/orch/pkg/dockerapi/dockerview"
)

var dockerChange = []string{api.CallDockerChange.Path}

var socketOperations = []operation{
	{name: "docker stack deploy", weight: 2, calls: dockerChange, run: dockerStackDeploy},
	{name: "docker service", weight: 3, calls: dockerChange, run: dockerService},
	{name: "docker service update --replicas", weight: 2, calls: dockerChange, run: dockerReplicas},
	{name: "docker secret or network", weight: 1, calls: dockerChange, run: dockerObject},
	{name: "docker node", weight: 1, calls: []string{api.CallUpdateNode.Path, api.CallRemoveNode.Path}, run: dockerNode},
}

// anyListedService chooses one of the services that `docker service ls` shows.
func (s *step) anyListedService() string {
	return s.nameWhere("shop_web", func(svc *api.Service) bool {
		return svc.Editable() == nil && svc.Spec.Task.Attended == nil && svc.Spec.PreStartStep == nil
	})
}

func swarmService(name, image string, replicas int) swarm.ServiceSpec {
	return swarm.ServiceSpec{
		Annotations:  swarm.Annotations{Name: name},
		TaskTemplate: swarm.TaskSpec{ContainerSpec: &swarm.ContainerSpec{Image: image}},
		Mode:         swarm.ServiceMode{Replicated: &swarm.ReplicatedService{Replicas: new(uint64(replicas))}},
	}
}

// updateService reads a service, edits its spec, and sends it back.
func (d docker) updateService(name string, edit func(*client.ServiceUpdateOptions)) error {
	shown, err := d.ServiceInspect(d.ctx, name, client.ServiceInspectOptions{})
	if err != nil {
		return err
	}
	update := client.ServiceUpdateOptions{Version: shown.Service.Version, Spec: shown.Service.Spec}
	edit(&update)
	update.Spec.Labels = d.labelled(update.Spec.Labels)
	_, err = d.ServiceUpdate(d.ctx, shown.Service.ID, update)
	return err
}

func (d docker) createService(spec swarm.ServiceSpec) error {
	spec.Labels = d.labelled(spec.Labels)
	_, err := d.ServiceCreate(d.ctx, client.ServiceCreateOptions{Spec: spec})
	return err
}

func dockerService(s *step) {
	name, image := s.anyListedService(), "app:"+oneOf(s, "1", "2", "3", tagCrash)
	switch s.IntN(7) {
	case 0:
		spec := swarmService("tool", image, 1+s.IntN(2))
		s.docker("service create --name tool "+image, func(d docker) error { return d.createService(spec) })
	case 1:
		s.docker("service rm "+name, func(d docker) error {
			_, err := d.ServiceRemove(d.ctx, name, client.ServiceRemoveOptions{})
			return err
		})
	case 2:
		s.dockerRollback(name)
	case 3:
		s.docker("service update --force "+name, func(d docker) error {
			return d.updateService(name, func(u *client.ServiceUpdateOptions) { u.Spec.TaskTemplate.ForceUpdate++ })
		})
	case 4:
		s.dockerScale(name, uint64(s.IntN(4)))
	default:
		s.docker(fmt.Sprintf("service update --image %s %s", image, name), func(d docker) error {
			return d.updateService(name, func(u *client.ServiceUpdateOptions) { u.Spec.TaskTemplate.ContainerSpec.Image = image })
		})
	}
}

func (s *step) dockerRollback(name string) *command {
	return s.dockerUnasked("service rollback "+name, func(d docker) error {
		return d.updateService(name, func(u *client.ServiceUpdateOptions) { u.Rollback = "previous" })
	})
}

func (s *step) dockerScale(name string, replicas uint64) *command {
	return s.dockerUnasked(fmt.Sprintf("service scale %s=%d", name, replicas), func(d docker) error {
		return d.updateService(name, func(u *client.ServiceUpdateOptions) {
			if u.Spec.Mode.Replicated != nil {
				u.Spec.Mode.Replicated.Replicas = &replicas
			}
		})
	})
}

// scaledLabel marks the entry of dockerReplicas.
const scaledLabel = "scaled"

// dockerReplicas sends the whole spec to change the replicas and a label. Other changes may come between its read and its write.
func dockerReplicas(s *step) {
	name, replicas, pause := s.anyListedService(), uint64(s.IntN(4)), oneOf(s, 0, 0, 3*time.Second)
	mark := fmt.Sprint(s.Uint32())
	if s.people.scaling == nil {
		s.people.scaling = map[string]bool{}
	}
	s.people.scaling[mark] = true
	s.docker(fmt.Sprintf("service update --replicas %d --label-add %s=%s %s", replicas, scaledLabel, mark, name), func(d docker) error {
		return d.updateService(name, func(u *client.ServiceUpdateOptions) {
			if u.Spec.Labels == nil {
				u.Spec.Labels = map[string]string{}
			}
			u.Spec.Labels[scaledLabel] = mark
			if u.Spec.Mode.Replicated != nil {
				u.Spec.Mode.Replicated.Replicas = &replicas
			}
			wait.Sleep(d.ctx, pause)
		})
	})
}

var jobRunsAgain = limit("job-runs-after-update", socketKeeps, "reference/docker-api.md",
	"As in Swarm, a `replicated-job` or `global-job` runs again after every update.")

// watchSocket checks that dockerReplicas loses neither the settings that Docker's API lacks, nor another user's change.
func watchSocket(w *world) watcher {
	return watcher{committed: func(before, after *api.Snapshot, _ []byte) {
		for id, svc := range after.Services {
			mark, old := svc.Spec.Labels[scaledLabel], before.Services[id]
			if !w.people.scaling[mark] || old == nil {
				continue
			}
			delete(w.people.scaling, mark)
			want := old.Spec
			want.Replicas, want.Labels = svc.Spec.Replicas, svc.Spec.Labels
			if want.Mode.Job() && want.Job == nil && w.excuse(jobRunsAgain, mark) {
				want.Task.Forced, want.Task.Pin = svc.Spec.Task.Forced, svc.Spec.Task.Pin
			}
			if !reflect.DeepEqual(want, svc.Spec) || old.Stack != svc.Stack {
				all := cmp.Exporter(func(reflect.Type) bool { return true })
				w.violate(socketKeeps, "scaling has changed %s of the stack %q:\n%s", svc.Spec.Name, svc.Stack, cmp.Diff(want, svc.Spec, all))
			}
		}
	}}
}

// dockerStackDeploy deploys a network, a secret and two services, one after the other. The stack may be one of orch.
func dockerStackDeploy(s *step) {
	stack := oneOf(s, "legacy", "legacy", s.anyStack())
	labels := map[string]string{dockerview.StackLabel: stack}
	secret := swarm.SecretSpec{Annotations: swarm.Annotations{Name: stack + "_password", Labels: labels}, Data: fmt.Append(nil, secretPrefix, s.IntN(2))}
	db := swarmService(stack+"_db", "db:"+oneOf(s, "1", "2"), 1)
	db.TaskTemplate.ContainerSpec.Mounts = []mount.Mount{{Type: mount.TypeVolume, Source: stack + "_data", Target: "/data", VolumeOptions: &mount.VolumeOptions{Labels: labels}}}
	web := swarmService(stack+"_web", "app:"+oneOf(s, "1", "2", "3", tagCrash), 1+s.IntN(2))
	web.EndpointSpec = &swarm.EndpointSpec{Ports: []swarm.PortConfig{{TargetPort: 80, PublishedPort: oneOf[uint32](s, 0, 9000)}}}
	web.UpdateConfig = &swarm.UpdateConfig{Parallelism: 1, FailureAction: oneOf(s, swarm.UpdateFailureActionPause, swarm.UpdateFailureActionRollback)}
	line := fmt.Sprintf("stack deploy %s # %s and %s", stack, db.TaskTemplate.ContainerSpec.Image, web.TaskTemplate.ContainerSpec.Image)
	s.docker(line, func(d docker) error {
		network := stack + "_default"
		if _, err := d.NetworkInspect(d.ctx, network, client.NetworkInspectOptions{}); err != nil {
			if _, err := d.NetworkCreate(d.ctx, network, client.NetworkCreateOptions{Driver: "overlay", Labels: labels}); err != nil {
				return err
			}
		}
		id, err := d.putSecret(secret)
		if err != nil {
			return err
		}
		target := &swarm.SecretReferenceFileTarget{Name: "password", UID: "0", GID: "0", Mode: 0o444}
		web.TaskTemplate.ContainerSpec.Secrets = []*swarm.SecretReference{{SecretID: id, SecretName: secret.Name, File: target}}
		for _, spec := range []swarm.ServiceSpec{db, web} {
			spec.Labels, spec.TaskTemplate.ContainerSpec.Labels = labels, labels
			spec.TaskTemplate.Networks = []swarm.NetworkAttachmentConfig{{Target: network, Aliases: []string{spec.Name[len(stack)+1:]}}}
			if err := d.putService(spec); err != nil {
				return err
			}
		}
		return nil
	})
}

// putSecret creates or updates a secret, and returns its ID.
func (d docker) putSecret(spec swarm.SecretSpec) (string, error) {
	old, err := d.SecretInspect(d.ctx, spec.Name, client.SecretInspectOptions{})
	if err != nil {
		created, err := d.SecretCreate(d.ctx, client.SecretCreateOptions{Spec: spec})
		return created.ID, err
	}
	_, errUpdate := d.SecretUpdate(d.ctx, old.Secret.ID, client.SecretUpdateOptions{Version: old.Secret.Version, Spec: spec})
	next, err := d.SecretInspect(d.ctx, spec.Name, client.SecretInspectOptions{})
	return next.Secret.ID, errors.Join(errUpdate, err)
}

// putService creates or updates a service.
func (d docker) putService(spec swarm.ServiceSpec) error {
	listed, err := d.ServiceList(d.ctx, client.ServiceListOptions{})
	if err != nil {
		return err
	}
	i := slices.IndexFunc(listed.Items, func(svc swarm.Service) bool { return svc.Spec.Name == spec.Name })
	if i < 0 {
		return d.createService(spec)
	}
	old := listed.Items[i]
	spec.Labels = d.labelled(spec.Labels)
	spec.TaskTemplate.ForceUpdate = old.Spec.TaskTemplate.ForceUpdate
	_, err = d.ServiceUpdate(d.ctx, old.ID, client.ServiceUpdateOptions{Version: old.Version, Spec: spec})
	return err
}

func dockerObject(s *step) {
	secret, network := oneOf(s, sharedSecret, s.anyStack()+"_password"), oneOf(s, sharedNetwork, s.anyStack()+"_default")
	switch s.IntN(4) {
	case 0:
		s.docker("secret create "+sharedSecret, func(d docker) error {
			_, err := d.putSecret(swarm.SecretSpec{Annotations: swarm.Annotations{Name: sharedSecret}, Data: []byte(secretPrefix + sharedSecret)})
			return err
		})
	case 1:
		s.docker("secret rm "+secret, func(d docker) error {
			_, err := d.SecretRemove(d.ctx, secret, client.SecretRemoveOptions{})
			return err
		})
	case 2:
		s.docker("network create --driver overlay "+sharedNetwork, func(d docker) error {
			_, err := d.NetworkCreate(d.ctx, sharedNetwork, client.NetworkCreateOptions{Driver: "overlay"})
			return err
		})
	default:
		s.docker("network rm "+network, func(d docker) error {
			_, err := d.NetworkRemove(d.ctx, network, client.NetworkRemoveOptions{})
			return err
		})
	}
}

func dockerNode(s *step) {
	name := pick(s, s.machines).name
	if s.chance(20) {
		s.docker("node rm "+name, func(d docker) error {
			_, err := d.NodeRemove(d.ctx, name, client.NodeRemoveOptions{})
			return err
		})
		return
	}
	availability := oneOf(s, swarm.NodeAvailabilityActive, swarm.NodeAvailabilityActive, swarm.NodeAvailabilityPause, swarm.NodeAvailabilityDrain)
	zone := oneOf(s, "a", "b")
	s.docker(fmt.Sprintf("node update --availability %s --label-add zone=%s %s", availability, zone, name), func(d docker) error {
		shown, err := d.NodeInspect(d.ctx, name, client.NodeInspectOptions{})
		if err != nil {
			return err
		}
		spec := shown.Node.Spec
		spec.Availability, spec.Labels = availability, d.labelled(map[string]string{"zone": zone})
		_, err = d.NodeUpdate(d.ctx, name, client.NodeUpdateOptions{Version: shown.Node.Version, Spec: spec})
		return err
	})
}
