package docker

import (
	"maps"
	"regexp"
	"strconv"
	"strings"

	"github.com/moby/moby/client"

	"github.com/orch-dev/orch/pkg/api"
)

// Labels of the containers and volumes that this package creates.
const (
	LabelCluster = "orch.cluster"
	LabelNode    = "orch.node"
	LabelTask    = "orch.task"
	LabelService = "orch.service"
	LabelStack   = "orch.stack"
	LabelSlot    = "orch.slot" // 0 for a task of a global service
	LabelRole    = "orch.role" // RoleSandbox, RoleTask or RoleInit
	LabelLab     = "orch.lab"
	LabelLabNode = "orch.lab-node"
	LabelVolume  = "orch.volume" // the volume's name in the spec

	labelNetwork = "orch.network" // on sandboxes: the task's network mode, if it has one

	LabelServiceID = "orch.service-id" // on containers and anonymous volumes
	LabelTarget    = "orch.target"     // on anonymous volumes: the path in the container

	// LabelResource is a prefix. After it comes a kind of generic resources. The value has the names of
	// the task's resources.
	LabelResource = "orch.resource."

	RoleSandbox = "sandbox"
	RoleTask    = "task"
	RoleInit    = "init" // runs before the task's application
)

// labels returns the labels of one of t's containers. They override a user's labels of the
// same name.
func (c *Config) labels(t *api.Task, role string) map[string]string {
	l := c.nodeLabels(nil)
	if role == RoleTask {
		l = c.nodeLabels(t.Spec.Labels)
	}
	l[LabelTask] = string(t.ID)
	l[LabelService] = t.ServiceName
	l[LabelServiceID] = string(t.ServiceID)
	l[LabelStack] = t.Stack
	l[LabelSlot] = strconv.Itoa(t.Slot)
	l[LabelRole] = role
	if names := t.Spec.SecretVariables(); len(names) > 0 && role != RoleSandbox {
		l[api.LabelSecretVariables] = strings.Join(names, " ")
	}
	return l
}

func (c *Config) volumeLabels(t *api.Task, m *api.Mount) map[string]string {
	l := c.nodeLabels(m.Labels)
	l[LabelStack] = t.Stack
	if t.Spec.Attended != nil {
		l[LabelStack] = t.Spec.Attended.Stack
	}
	l[LabelVolume] = m.Source
	return l
}

// nodeLabels copies a user's labels, and adds the labels that mark an object as belonging to this node.
func (c *Config) nodeLabels(user map[string]string) map[string]string {
	l := map[string]string{}
	maps.Copy(l, user)
	l[LabelCluster] = c.ClusterID
	l[LabelNode] = string(c.Node)
	if c.Lab != "" {
		l[LabelLab] = c.Lab
	}
	if c.LabNode != "" {
		l[LabelLabNode] = c.LabNode
	}
	return l
}

// volumeName returns the engine's name for a volume of a spec. Nodes of a lab share an
// engine, but each has volumes of its own.
func (c *Config) volumeName(name string) string {
	if c.Lab == "" {
		return name
	}
	return sanitize("orch-" + c.Lab + "-" + c.LabNode + "-" + name)
}

// owns reports whether a container or volume with these labels belongs to this node.
func (c *Config) owns(labels map[string]string) bool {
	return labels[LabelCluster] == c.ClusterID && labels[LabelNode] == string(c.Node)
}

// filter selects this node's objects that also have all the labels in more (KEY=VALUE).
func (c *Config) filter(more ...string) client.Filters {
	return client.Filters{}.
		Add("label", LabelCluster+"="+c.ClusterID, LabelNode+"="+string(c.Node)).
		Add("label", more...)
}

func taskLabel(id api.TaskID) string { return LabelTask + "=" + string(id) }

// Container names follow from the task alone, so the engine reports a conflict if a
// container is created twice.

func taskName(t *api.Task) string {
	return sanitize(t.Name() + "." + string(t.ID))
}

func sandboxName(t *api.Task) string {
	return sanitize("orch-" + t.Name() + "-" + short(t.ID) + "-net")
}

func short(id api.TaskID) string {
	return string(id[:min(len(id), 12)])
}

// sanitize replaces characters that the engine refuses. A name must match
// [a-zA-Z0-9][a-zA-Z0-9_.-]+.
func sanitize(name string) string {
	return strings.TrimLeft(notInNames.ReplaceAllString(name, "-"), "_.-")
}

var notInNames = regexp.MustCompile(`[^a-zA-Z0-9_.-]`)
