package api

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// Limits on one request.
const (
	MaxReplicas = 100_000
	MaxServices = 10_000
	MaxNames    = 1000 // objects that a request names
	maxName     = 63   // a DNS label (RFC 1035)

	maxNetworkName = 255
)

var namePattern = regexp.MustCompile(`^[a-z0-9]([a-z0-9_-]*[a-z0-9])?$`)

// ValidateName checks the name of a stack, context or user.
func ValidateName(kind, name string) error {
	if len(name) > maxName || !namePattern.MatchString(name) {
		return Errorf(CodeInvalid, "%s name %q: use 1 to %d lower-case letters, digits, - and _, beginning and ending with a letter or digit", kind, name, maxName)
	}
	return nil
}

var servicePattern = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9_-]*(\.[A-Za-z0-9_-]+)*$`)

// ValidateServiceName checks the full name of a service. Upper-case letters are allowed, as in
// Docker Swarm. DNS ignores case. Dots are allowed, as in docker compose.
func ValidateServiceName(name string) error {
	if len(name) > maxName {
		return Errorf(CodeInvalid, "service name %q has %d characters: at most %d are possible; choose a shorter name for the stack or the service", name, len(name), maxName)
	}
	if !servicePattern.MatchString(name) || strings.ContainsAny(name[len(name)-1:], "_-") {
		return Errorf(CodeInvalid, "service name %q: use 1 to %d letters, digits, -, _ and single dots, beginning and ending with a letter or digit", name, maxName)
	}
	return nil
}

var hostnamePattern = regexp.MustCompile(`^[A-Za-z0-9_]([A-Za-z0-9._-]{0,252})$`)

// Validate checks a joining node's description of itself.
func (n *Node) Validate() error {
	switch {
	case !IsID(string(n.ID)):
		return Errorf(CodeInvalid, "node ID %q: it must have %d characters of 0-9 and a-z", n.ID, IDLength)
	case !hostnamePattern.MatchString(n.Hostname):
		return ValidateHostname(n.Hostname)
	case n.GossipPort == 0:
		return Errorf(CodeInvalid, "node %s: the gossip port is missing", n.Hostname)
	}
	return n.ValidateAddr()
}

// ValidateAddr checks the node's address and API port.
func (n *Node) ValidateAddr() error {
	switch {
	case !n.Addr.Is4() || n.Addr.IsUnspecified() || n.Addr.IsMulticast():
		return Errorf(CodeInvalid, "node %s: address %q: it must be the node's IPv4 address", n.Hostname, n.Addr)
	case n.APIPort == 0:
		return Errorf(CodeInvalid, "node %s: the API port is missing", n.Hostname)
	}
	return nil
}

// Validate makes all checks that need no state of the cluster.
func (r *DeployRequest) Validate() error {
	if err := r.ValidateRun(); err != nil {
		return err
	}
	return cmp.Or(r.validateSidecars(), r.validateMirrors())
}

// ValidateRun is Validate for Run.File, whose service may have the network of a deployed service.
func (r *DeployRequest) ValidateRun() error {
	if err := ValidateName("stack", r.Stack); err != nil {
		return err
	}
	if len(r.Services) == 0 {
		return Errorf(CodeInvalid, "stack %s has no services", r.Stack)
	}
	if len(r.Services) > MaxServices {
		return Errorf(CodeInvalid, "stack %s has %d services: at most %d are possible; deploy several stacks", r.Stack, len(r.Services), MaxServices)
	}
	if err := r.validateFiles(); err != nil {
		return err
	}
	networks := make(map[string]bool)
	for _, n := range r.Networks {
		if err := n.Validate(); err != nil {
			return err
		}
		if networks[n.Name] {
			return Errorf(CodeInvalid, "network %s is declared twice", n.Name)
		}
		networks[n.Name] = true
	}
	seen := make(map[string]bool)
	for i := range r.Services {
		spec := &r.Services[i]
		if err := spec.validate(networks); err != nil {
			return err
		}
		name := strings.ToLower(spec.Name)
		if seen[name] {
			return Errorf(CodeInvalid, "service %s is declared twice", spec.Name)
		}
		seen[name] = true
		if pull, given := r.Pull[spec.Name]; given {
			if err := pull.Validate(); err != nil {
				return Errorf(CodeInvalid, "service %s: %v", spec.Name, err)
			}
		}
	}
	return nil
}

// Validate checks the name. Compose files may use any name, so only its length is limited.
func (n *NetworkSpec) Validate() error {
	if n.Name == "" || len(n.Name) > maxNetworkName {
		return Errorf(CodeInvalid, "network %.40q: use a name of 1 to %d bytes", n.Name, maxNetworkName)
	}
	return nil
}

func (s *ServiceSpec) validate(networks map[string]bool) error {
	if err := ValidateServiceName(s.Name); err != nil {
		return err
	}
	if err := s.ValidateSize(); err != nil {
		return err
	}
	if problem := s.problem(networks); problem != "" {
		return Errorf(CodeInvalid, "service %s: %s", s.Name, problem)
	}
	return s.ValidateUpdates()
}

// problem describes an error in a spec whose stack declares these networks; "" if there is none.
func (s *ServiceSpec) problem(networks map[string]bool) string {
	switch {
	case s.Task.Image == "":
		return "the image is missing"
	case !slices.Contains([]Mode{ModeReplicated, ModeGlobal, ModeReplicatedJob, ModeGlobalJob}, s.Mode):
		return fmt.Sprintf("unknown mode %q: use replicated, global, replicated-job or global-job", s.Mode)
	case s.MaxConcurrent < 0 || s.MaxConcurrent > 0 && s.Mode != ModeReplicatedJob:
		return "only replicated jobs can limit their concurrent tasks, to a positive number"
	case s.Task.Singleton && (s.Mode != ModeReplicated && s.OnAddressChange == nil || s.Replicas > 1):
		return "a singleton must have the mode replicated and one replica"
	case s.Replicas < 0 || s.Replicas > MaxReplicas:
		return fmt.Sprintf("%d replicas: give 0 to %d", s.Replicas, MaxReplicas)
	case !slices.Contains([]EndpointMode{"", EndpointVIP, EndpointDNSRR, EndpointNone}, s.EndpointMode):
		return fmt.Sprintf("unknown endpoint mode %q: use vip or dnsrr", s.EndpointMode)
	case s.Balance.Affinity != "" && s.Balance.Affinity != AffinityClient:
		return fmt.Sprintf("unknown affinity %q: use client", s.Balance.Affinity)
	case s.Balance.SlowStart < 0 || s.Balance.SlowStart > MaxSlowStart:
		return fmt.Sprintf("a slow start of %v: give at most %v", s.Balance.SlowStart, MaxSlowStart)
	case s.Balance.ClientWait < NoClientWait || s.Balance.ClientWait.Limit() > MaxClientWait:
		return fmt.Sprintf("the time for which clients wait must be from 0 to %v", MaxClientWait)
	case !s.Return.Valid():
		return fmt.Sprintf("unknown return path %q: use tunnel or dsr", s.Return)
	}
	for _, n := range s.Networks {
		if !networks[n] {
			return "the stack does not declare its network " + n
		}
	}
	for _, n := range SortedKeys(s.NetworkAliases) {
		if !slices.Contains(s.Networks, n) {
			return fmt.Sprintf("it has aliases on network %s, but is not on that network", n)
		}
	}
	for _, m := range s.Task.Mounts {
		if m.NamedVolume() && strings.HasPrefix(m.Source, "-") { // Docker refuses it too
			return fmt.Sprintf("the name of volume %q begins with a dash, so commands would take it for a flag: choose another name", m.Source)
		}
	}
	for _, p := range s.Ports {
		if p.Target == 0 || p.Protocol != TCP && p.Protocol != UDP {
			return "a published port needs a target port and the protocol tcp or udp"
		}
	}
	return cmp.Or(s.networkProblem(), s.httpProblem(), s.clientsProblem(), s.reachProblem(), s.backupsProblem(), s.hookProblem(), s.lifecycleProblem())
}

// ValidateUpdates checks the configuration of updates and rollbacks. Empty orders and actions are
// the defaults.
func (s *ServiceSpec) ValidateUpdates() error {
	if s.ProgressDeadline < 0 {
		return Errorf(CodeInvalid, "service %s: the progress deadline is negative", s.Name)
	}
	if problem := s.CanaryProblem(); problem != "" {
		return Errorf(CodeInvalid, "service %s: %s; leave out x-orch.canary", s.Name, problem)
	}
	if problem := s.Update.problem(false); problem != "" {
		return Errorf(CodeInvalid, "service %s, update: %s", s.Name, problem)
	}
	if problem := s.Rollback.problem(true); problem != "" {
		return Errorf(CodeInvalid, "service %s, rollback: %s", s.Name, problem)
	}
	return nil
}

// problem describes an error in the settings of an update or a rollback; "" if there is none.
func (c *UpdateConfig) problem(rollback bool) string {
	switch {
	case c.Parallelism < 0:
		return "parallelism is negative"
	case c.Delay < 0 || c.Monitor < 0:
		return "delay or monitor is negative"
	case !(c.MaxFailureRatio >= 0 && c.MaxFailureRatio <= 1):
		return "max_failure_ratio is not between 0 and 1"
	case c.Order != "" && c.Order != StopFirst && c.Order != StartFirst:
		return "order is neither stop-first nor start-first"
	case c.FailureAction == "" || c.FailureAction == FailurePause || c.FailureAction == FailureContinue:
		return ""
	case rollback:
		return "failure_action is neither pause nor continue"
	case c.FailureAction != FailureRollback:
		return "failure_action is not pause, continue or rollback"
	}
	return ""
}

// ValidateHostname checks a node's name.
func ValidateHostname(name string) error {
	if !hostnamePattern.MatchString(name) {
		return Errorf(CodeInvalid, "node name %q: use 1 to 253 letters, digits, - and .", name)
	}
	return nil
}
