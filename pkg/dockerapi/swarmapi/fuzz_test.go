package swarmapi

import (
	"encoding/json"
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/api/types/swarm"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/dockerapi/dockerspec"
	"github.com/orch-dev/orch/pkg/plan/change"
)

// serviceBodies have most fields of a service, in parts that are small enough for the fuzzer.
var serviceBodies = []string{
	plainWeb,
	`{'Name':'web','Labels':{'com.docker.stack.namespace':'shop','a':''},'Networks':[{'Target':'front','Aliases':['z','y']}],'Mode':{'Global':{}},
	'TaskTemplate':{'ContainerSpec':{'Image':'web:2','Labels':{'b':'2'},'Command':['sh'],'Args':['-c','ü'],'Hostname':'{{.Task.Slot}}',
	'Env':['B=2','A'],'Dir':'/','User':'1:2','Groups':['20'],'Init':false,'StopSignal':'SIGINT','TTY':true,'ReadOnly':true,'StopGracePeriod':3000000000}}}`,
	`{'Name':'web','TaskTemplate':{'ContainerSpec':{'Image':'web','Mounts':[
	{'Type':'volume','Source':'data','Target':'/data','VolumeOptions':{'NoCopy':true,'Labels':{'a':'b'},'DriverConfig':{'Name':'local'}}},
	{'Type':'bind','Source':'/etc','Target':'/b','ReadOnly':true,'BindOptions':{'Propagation':'rprivate'}},
	{'Type':'tmpfs','Target':'/a','TmpfsOptions':{'SizeBytes':1048576,'Mode':448}}],
	'Secrets':[{'SecretID':'f1','SecretName':'key','File':{'Name':'db','UID':'1000','GID':'1001','Mode':256}}]}}}`,
	`{'Name':'web','TaskTemplate':{'ContainerSpec':{'Image':'web','Healthcheck':{'Test':['CMD','true'],'Interval':1000000000,'Retries':4},
	'Hosts':['198.51.100.2 b b2'],'DNSConfig':{'Nameservers':['198.51.100.53'],'Search':['b.test'],'Options':['ndots:2']},'Privileges':{},
	'Sysctls':{'net.core.somaxconn':'512'},'CapabilityAdd':['CAP_SYS_TIME'],'CapabilityDrop':['CAP_CHOWN'],'Ulimits':[{'Name':'nofile','Soft':1,'Hard':2}]}}}`,
	`{'Name':'web','Mode':{'Replicated':{'Replicas':3}},'TaskTemplate':{'ContainerSpec':{'Image':'web'},'ForceUpdate':7,'LogDriver':{'Name':'json-file'},
	'Resources':{'Limits':{'NanoCPUs':500000000,'MemoryBytes':67108864,'Pids':100},'Reservations':{'GenericResources':[{'DiscreteResourceSpec':{'Kind':'gpu','Value':1}}]}},
	'RestartPolicy':{'Condition':'on-failure','Delay':1,'MaxAttempts':3},'Placement':{'Constraints':['node.labels.zone != b'],
	'Preferences':[{'Spread':{'SpreadDescriptor':'node.labels.zone'}}],'MaxReplicas':2,'Platforms':[{'Architecture':'amd64','OS':'linux'}]}}}`,
	`{'Name':'web','TaskTemplate':{'ContainerSpec':{'Image':'web'}},'RollbackConfig':{},
	'UpdateConfig':{'Parallelism':2,'Delay':1,'FailureAction':'rollback','MaxFailureRatio':0.25,'Order':'start-first'},
	'EndpointSpec':{'Mode':'vip','Ports':[{'Name':'http','TargetPort':80,'PublishedPort':8002},{'Protocol':'udp','TargetPort':53,'PublishMode':'host'}]}}`,
	`{'Name':'web','TaskTemplate':{'ContainerSpec':{'Image':'web'}},'Labels':{'traefik.enable':'true','traefik.http.routers.a.rule':'Host(\u0060a.test\u0060)',
	'traefik.http.services.a.loadbalancer.server.port':'80'}}`,
	`{'Name':'web','Mode':{'ReplicatedJob':{'MaxConcurrent':2,'TotalCompletions':5}},'TaskTemplate':{'ContainerSpec':{'Image':'web'},'Networks':[{'Target':'host'}]}}`,
	`{'TaskTemplate':{'ContainerSpec':{'Image':'web','Secrets':[null],'Configs':[null,{}],'Ulimits':[null]},'Placement':{'Preferences':[{}]},
	'Resources':{'Reservations':{'GenericResources':[{}]}}}}`,
	`null`,
}

// blamesTheClient fails the test if a refusal would not have a status of 4xx.
func blamesTheClient(t *testing.T, refusal string) {
	t.Helper()
	code, _, _ := strings.Cut(refusal, ":")
	if code := api.Code(code); code != api.CodeInvalid && code != api.CodeNotFound && code != api.CodeConflict {
		t.Errorf("the refusal does not blame the request: %s", refusal)
	}
}

// specText returns the only service's spec as a client reads it, with its version.
func (s *services) specText() (*api.Service, []byte, api.Index) {
	svc := api.Sorted(s.Snapshot().Services)[0]
	shown, err := shownService(s.Snapshot(), svc)
	if err != nil {
		s.t.Fatal(err)
	}
	text, err := json.Marshal(shown.Spec)
	if err != nil {
		s.t.Fatal(err)
	}
	return svc, text, api.Index(shown.Version.Index)
}

// post sends a body for the only service. It returns the refusal, or "".
func (s *services) post(action api.DockerAction, body []byte) string {
	svc, _, version := s.specText()
	var sent sentService
	if json.Unmarshal(body, &sent) == nil && action == api.DockerUpdate {
		if err := dockerspec.CheckFixed(&svc.Spec, &sent.ServiceSpec); err != nil {
			return "invalid: " + err.Error()
		}
	}
	return s.later(serviceEdit(&api.DockerChange{Action: action, Object: string(svc.ID), Version: version, Spec: body}, nil))
}

// sendBack sends the spec that it has read, as tools do. That must change neither the spec nor the tasks.
func (s *services) sendBack() {
	s.t.Helper()
	before, text, _ := s.specText()
	expect(s.t, "refusal of the service's own spec", s.post(api.DockerUpdate, text), "")
	after, again, _ := s.specText()
	expect(s.t, "spec after it was sent back", string(again), string(text))
	if !runsAgain(before) && !before.Spec.SameTasks(&after.Spec) {
		s.t.Errorf("the service's own spec replaces its tasks: %s", text)
	}
}

// FuzzService creates a service with one body, updates it with another, and rolls it back.
func FuzzService(f *testing.F) {
	for i, body := range serviceBodies {
		next := serviceBodies[(i+1)%len(serviceBodies)]
		f.Add([]byte(strings.ReplaceAll(body, "'", `"`)), []byte(strings.ReplaceAll(next, "'", `"`)))
	}
	f.Fuzz(func(t *testing.T, created, updated []byte) {
		s := newServices(t)
		s.put(api.Change{File: &api.File{ID: "f1", Class: api.ClassSecret, Name: "key", Data: []byte("x")}})
		if refusal := s.later(serviceEdit(&api.DockerChange{Action: api.DockerCreate, Spec: created}, nil)); refusal != "" {
			blamesTheClient(t, refusal)
			return
		}
		s.sendBack()
		first, text, _ := s.specText()
		if refusal := s.post(api.DockerUpdate, updated); refusal != "" {
			blamesTheClient(t, refusal)
			return
		}
		expect(t, "refusal of the rollback", s.post(api.DockerRollback, nil), "")
		back, again, _ := s.specText()
		expect(t, "spec after the rollback", string(again), string(text))
		if back.Spec.Task.Image != first.Spec.Task.Image || back.Spec.Replicas != first.Spec.Replicas {
			t.Errorf("the rollback leads to %+v, want %+v", back.Spec, first.Spec)
		}
		s.sendBack()
	})
}

// accepts makes a change with a body. It returns the object's ID, or "" after a refusal.
func (o *objects) accepts(req api.DockerChange, body []byte) (id string) {
	req.Spec = body
	err := o.edit(change.Func(func(p *change.Plan) (err error) {
		id, err = edits[req.Kind](p, &req)
		return err
	}))
	if err != nil {
		blamesTheClient(o.t, string(api.CodeOf(err))+": "+err.Error())
		return ""
	}
	return id
}

// FuzzObjects sends a body to each route for other objects than services. What is accepted must come back as sent.
func FuzzObjects(f *testing.F) {
	for _, body := range []string{
		`{"Name":"back","Driver":"overlay","Internal":true,"Attachable":true,"EnableIPv6":true,"Options":{"encrypted":""},"Labels":{"a":"b"}}`,
		`{"Name":"blog_db","Labels":{"com.docker.stack.namespace":"blog"},"IPAM":{"Driver":"default","Config":[{"Subnet":"10.128.0.0/10"}]}}`,
		`{"Name":"key","Data":"b25l","Labels":{"com.docker.stack.namespace":"blog","a":""},"Driver":{},"Templating":{}}`,
		`{"Name":"second","Role":"manager","Availability":"drain","Labels":{"a":"1","c":"3"}}`,
		`{"Dispatcher":{"HeartbeatPeriod":5000000000},"CAConfig":{"NodeCertExpiry":7200000000000},"EncryptionConfig":{"AutoLockManagers":true}}`,
		`{"CAConfig":{"ExternalCAs":[null]},"Raft":{"KeepOldSnapshots":0},"TaskDefaults":{"LogDriver":{}}}`,
		`null`,
	} {
		f.Add([]byte(body))
	}
	f.Fuzz(func(t *testing.T, body []byte) {
		o := newObjects(t)
		networkComesBack(o, body)
		fileComesBack(o, api.KindSecret, body)
		fileComesBack(o, api.KindConfig, body)
		nodeComesBack(o, body)
		clusterComesBack(t, body)
	})
}

func networkComesBack(o *objects, body []byte) {
	id := o.accepts(api.DockerChange{Kind: api.KindNetwork, Action: api.DockerCreate}, body)
	if id == "" {
		return
	}
	var sent network.CreateRequest
	json.Unmarshal(body, &sent)
	got, err := shownNetwork(o.Snapshot(), o.Snapshot().Networks[api.NetworkID(id)])
	if err != nil {
		o.t.Fatal(err)
	}
	expect(o.t, "network", []any{got.Name, got.Internal, got.Attachable, got.Labels, got.Options},
		[]any{sent.Name, sent.Internal, sent.Attachable, sent.Labels, sent.Options})
	expect(o.t, "removed network", o.removeNetwork(id), id)
}

func fileComesBack(o *objects, kind api.Kind, body []byte) {
	id := o.accepts(api.DockerChange{Kind: kind, Action: api.DockerCreate}, body)
	if id == "" {
		return
	}
	var sent swarm.SecretSpec
	json.Unmarshal(body, &sent)
	stored := o.Snapshot().Files[api.FileID(id)]
	expect(o.t, "stored data", stored.Data, sent.Data)
	if kind == api.KindSecret {
		sent.Data = nil
	}
	expect(o.t, string(kind), shownFile(stored).Spec, swarm.ConfigSpec{Annotations: sent.Annotations, Data: sent.Data})
	update := api.DockerChange{Kind: kind, Action: api.DockerUpdate, Object: id, Version: stored.Meta.Modified}
	expect(o.t, "updated with the same body", o.accepts(update, body), id)
}

func nodeComesBack(o *objects, body []byte) {
	var sent swarm.NodeSpec
	if json.Unmarshal(body, &sent) != nil {
		return
	}
	if o.accepts(api.DockerChange{Kind: api.KindNode, Action: api.DockerUpdate, Object: "n1"}, body) != "" {
		shown, _ := shownNode(o.Snapshot(), o.Snapshot().Nodes["n1"], "")
		expect(o.t, "node's name", shown.Spec.Name, sent.Name)
	}
	labels := map[string]string{"a": "1", "b": "2"}
	req, err := nodeUpdate(&api.Node{ID: "n1", Role: api.RoleWorker, Availability: api.AvailabilityActive, Labels: labels}, &sent)
	if err != nil {
		return
	}
	maps.Copy(labels, req.AddLabels)
	for _, name := range req.RemoveLabels {
		delete(labels, name)
	}
	expect(o.t, "node's labels", labels, sent.Labels)
}

func clusterComesBack(t *testing.T, body []byte) {
	var sent swarm.Spec
	if json.Unmarshal(body, &sent) != nil {
		return
	}
	req, err := clusterUpdate(&api.Cluster{LeaseTimeout: 4 * time.Second, CertificateLife: time.Hour}, &sent)
	if err != nil {
		return
	}
	if req.Lease != nil && req.Lease.Abs() < 24*time.Hour { // the leader refuses others
		expect(t, "heartbeat", *req.Lease/leaseBeats, sent.Dispatcher.HeartbeatPeriod)
	}
	if req.CertificateLife != nil {
		expect(t, "life of certificates", *req.CertificateLife, sent.CAConfig.NodeCertExpiry)
	}
	expect(t, "autolock", req.Autolock != nil && *req.Autolock, sent.EncryptionConfig.AutoLockManagers)
}
