package api

import (
	"slices"
	"strconv"
	"strings"
)

// Hooks are the commands that a node runs around each container of a service, each list in order.
type Hooks struct {
	// PreStart has the steps with per_replica. The other steps are services: see PreStartStep.
	PreStart  []InitContainer `json:"preStart,omitempty"`
	PostStart []Hook          `json:"postStart,omitempty"`
	PreStop   []Hook          `json:"preStop,omitempty"`
}

// Hook is a command in a task's running container. Empty fields are the task's.
type Hook struct {
	Command    []string `json:"command"`
	Env        []string `json:"env,omitempty"` // as in TaskSpec; added to the task's
	User       string   `json:"user,omitempty"`
	WorkingDir string   `json:"workingDir,omitempty"`
	Privileged bool     `json:"privileged,omitempty"`
}

// InitContainer must succeed before a task's program starts. It has the task's network, mounts and files,
// and all settings of the task that are not listed here.
type InitContainer struct {
	Image string   `json:"image,omitempty"` // empty: the task's
	Pin   ImagePin `json:"pin,omitzero"`
	Env   []string `json:"env,omitempty"` // as in TaskSpec; added to the task's

	// These fields replace the task's.
	Entrypoint []string `json:"entrypoint,omitempty"`
	Command    []string `json:"command,omitempty"`
	User       string   `json:"user,omitempty"`
	WorkingDir string   `json:"workingDir,omitempty"`
	Privileged bool     `json:"privileged,omitempty"`
	CapAdd     []string `json:"capAdd,omitempty"`
	ReadOnly   bool     `json:"readOnly,omitempty"`
}

// PreStartStep marks a job as a step of another service's pre_start. That service depends on the job. The job
// runs once for each version of the service, and is removed with it.
type PreStartStep struct {
	Of       string `json:"of"`                 // full name of the service
	OwnImage bool   `json:"ownImage,omitempty"` // otherwise the step has the service's image and pin
}

const stepInfix = "-pre-start-"

// StepName returns the name of the job for a service's step of pre_start. The first step has the index 0.
func StepName(service string, index int) string { return service + stepInfix + strconv.Itoa(index+1) }

// IsStepName reports whether StepName can return name for the service.
func IsStepName(name, service string) bool {
	number, ok := strings.CutPrefix(name, service+stepInfix)
	_, err := strconv.Atoi(number)
	return ok && err == nil
}

// Lifecycle returns Hooks, or the zero value if it is nil.
func (t *TaskSpec) Lifecycle() Hooks {
	if t.Hooks == nil {
		return Hooks{}
	}
	return *t.Hooks
}

// InitImage returns a spec with only the image of one of the task's init containers. The task's credentials
// are never sent to another registry.
func (t *TaskSpec) InitImage(c *InitContainer) TaskSpec {
	spec := TaskSpec{Image: t.Image, Pin: t.Pin}
	if c.Image != "" {
		spec.Image, spec.Pin = c.Image, c.Pin
	}
	if RegistryOf(spec.Image) == RegistryOf(t.Image) {
		spec.RegistryAuth = t.RegistryAuth
	}
	return spec
}

// Images returns the task's own image and those of its init containers, each as InitImage does.
func (t *TaskSpec) Images() []TaskSpec {
	images := []TaskSpec{{Image: t.Image, Pin: t.Pin, RegistryAuth: t.RegistryAuth}}
	for _, c := range t.Lifecycle().PreStart {
		images = append(images, t.InitImage(&c))
	}
	return images
}

// RegistryOf returns the registry in an image's name, "" for Docker Hub.
func RegistryOf(image string) string {
	host, _, more := strings.Cut(image, "/")
	if !more || host == "docker.io" || host != "localhost" && !strings.ContainsAny(host, ".:") {
		return ""
	}
	return host
}

// HasHooks reports whether the spec uses pre_start, post_start or pre_stop. A nil spec does not.
func (s *ServiceSpec) HasHooks() bool {
	return s != nil && (s.Task.Hooks != nil || s.PreStartStep != nil)
}

// lifecycleProblem describes an error in the hooks of a spec; "" if there is none.
func (s *ServiceSpec) lifecycleProblem() string {
	hooks := s.Task.Lifecycle()
	switch step := s.PreStartStep; {
	case slices.ContainsFunc(slices.Concat(hooks.PostStart, hooks.PreStop), func(h Hook) bool { return len(h.Command) == 0 }):
		return "a hook of post_start or pre_stop has no command"
	case step != nil && (s.Mode != ModeReplicatedJob || !IsStepName(s.Name, step.Of)):
		return "a step of pre_start must be a replicated job that is named after its service"
	}
	return ""
}

// HookState is the progress of a Hook in one run of a container.
type HookState struct {
	Done     bool
	ExitCode int
	Output   string // its end
}
