package change

import (
	"cmp"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
)

// FieldForced names the counter of a service's forced restarts in an api.FieldChange.
const FieldForced = "forced restarts"

// contentSuffix follows the path of a secret or config, and names the field that tells its versions apart.
const contentSuffix = ".content"

// fields are the settings of an object that are set, by their path.
type fields map[string]string

// noValue stands for the value of a variable that has none.
const noValue = "(not set)"

func isContent(path string) bool { return strings.HasSuffix(path, "]"+contentSuffix) }

// difference lists the fields that differ, by path. It hides nothing: see specDifference.
func difference(old, next fields) (changes []api.FieldChange) {
	all := make(fields)
	maps.Copy(all, old)
	maps.Copy(all, next)
	for _, path := range api.SortedKeys(all) {
		if old[path] != next[path] {
			changes = append(changes, api.FieldChange{Field: path, From: old[path], To: next[path]})
		}
	}
	return changes
}

const failOnErrorsKey = "x-orch.fail_on_errors"

// composeKeys translates the start of paths in a spec to the keys of a compose file. The first match counts.
// Other paths are as in `orch service inspect`, without "task.".
var composeKeys = [][2]string{
	{"task.limits", "deploy.resources.limits"}, {"task.reservations", "deploy.resources.reservations"},
	{"task.health", "healthcheck"}, {"task.log", "logging"}, {"task.stopGrace", "stop_grace_period"}, {"task.stopSignal", "stop_signal"},
	{"task.workingDir", "working_dir"}, {"task.readOnly", "read_only"}, {"task.networkMode", "network_mode"},
	{"task.capAdd", "cap_add"}, {"task.capDrop", "cap_drop"}, {"task.singleton", "x-orch.singleton"}, {"task.forced", FieldForced},
	{"task.clusterSocket", "x-orch.docker_socket"}, {"task.container.", ""}, {"task.", ""},
	{"replicas", "deploy.replicas"}, {"mode", "deploy.mode"}, {"labels", "deploy.labels"}, {"placement", "deploy.placement"},
	{"update", "deploy.update_config"}, {"rollback", "deploy.rollback_config"}, {"restart", "deploy.restart_policy"},
	{"failOnErrors", failOnErrorsKey},
	{"canary", "x-orch.canary"}, {"endpointMode", "deploy.endpoint_mode"}, {"onAddressChange", "x-orch.on_address_change"},
	{"reach", "x-orch.reach"}, {"connections", "x-orch.limit.connections"}, {"exempt", "x-orch.exempt"},
	{"job.schedules", "triggers.schedule"}, {"job.timeout", "x-orch.timeout"}, {"job.", "triggers."},
}

func specFields(spec *api.ServiceSpec) fields {
	rest, out := *spec, make(fields)
	task := &rest.Task
	out.addEnv("", task.Env)
	for _, m := range task.Mounts {
		at := "volumes[" + m.Target + "]"
		out[at], m.Source, m.Target, m.Type = strings.TrimSpace(string(m.Type)+" "+m.Source), "", "", ""
		maps.Copy(out, fieldsOf(at, m))
	}
	for _, f := range task.Files {
		at := string(f.Class) + "s[" + f.Place() + "]"
		out[at], out[at+contentSuffix] = f.Name, string(f.ID)
		if !f.IsVariable() {
			out[at] += fmt.Sprintf(" (%d:%d, mode %04o)", f.UID, f.GID, f.Mode)
		}
	}
	for _, r := range rest.HTTP {
		at := "x-orch.http[" + r.Host + r.Path + "]"
		if r.Shares() {
			at = "x-orch.http[" + r.Host + r.Path + " " + r.RuleName() + "]"
		}
		out[at], r.Host, r.Path = "route", "", ""
		maps.Copy(out, fieldsOf(at, r))
	}
	for i := range rest.Backups {
		maps.Copy(out, backupFields(&rest.Backups[i]))
	}
	for _, d := range rest.DependsOn {
		out["depends_on."+d.Service] = string(d.Condition)
	}
	if rest.IgnoreErrors {
		out[failOnErrorsKey], rest.IgnoreErrors = "false", false
	}
	out.addHookFields(task.Lifecycle())
	task.Hooks = nil
	if auth := task.RegistryAuth; auth != nil {
		out["credentials"] = fmt.Sprint(*auth)
	}
	out["ports"], out["image content"] = portList(rest.Ports), shortPin(task.Pin)
	task.Env, task.Mounts, task.Files, task.RegistryAuth, task.Pin = nil, nil, nil, nil, api.ImagePin{}
	out["expose"] = rangeList(rest.Expose)
	rest.HTTP, rest.DependsOn, rest.Ports, rest.Expose, rest.Backups = nil, nil, nil, nil, nil
	for path, value := range fieldsOf("", rest) {
		if i := slices.IndexFunc(composeKeys, func(key [2]string) bool { return strings.HasPrefix(path, key[0]) }); i >= 0 {
			path = composeKeys[i][1] + path[len(composeKeys[i][0]):]
		}
		out[path] = value
	}
	if !spec.Mode.Global() {
		out["deploy.replicas"] = strconv.Itoa(spec.Replicas) // also 0
	}
	return out
}

// addEnv adds variables below a prefix.
func (out fields) addEnv(prefix string, env []string) {
	for _, variable := range env {
		name, _, hasValue := strings.Cut(variable, "=")
		if !hasValue {
			variable = noValue
		}
		out[prefix+"environment."+name] = variable
	}
}

func portList(ports []api.Port) string {
	var list []string
	for _, p := range ports {
		text := fmt.Sprintf("%d/%s", p.Target, p.Protocol)
		if p.Published != 0 {
			text = fmt.Sprintf("%d:%s", p.Published, text)
		}
		if p.HostIP.IsValid() {
			text = p.HostIP.String() + ":" + text
		}
		if p.Host {
			text += " (host)"
		}
		if p.Allow != "" {
			text += " (allow " + string(p.Allow) + ")"
		}
		if p.Limit != (api.Rate{}) {
			text += " (limit " + p.Limit.String() + ")"
		}
		list = append(list, text)
	}
	return strings.Join(list, ", ")
}

func rangeList(ranges []api.PortRange) string {
	var list []string
	for _, r := range ranges {
		text := strconv.Itoa(int(r.First))
		if r.Last != r.First {
			text += "-" + strconv.Itoa(int(r.Last))
		}
		list = append(list, text+"/"+string(r.Protocol))
	}
	return strings.Join(list, ", ")
}

func shortPin(pin api.ImagePin) string {
	const digits = 12
	id, hashed := strings.CutPrefix(cmp.Or(pin.Digest, pin.ID), "sha256:")
	if hashed {
		return id[:min(len(id), digits)]
	}
	return id
}

func nodeFields(n *api.Node) fields {
	return fields{"role": string(n.Role), "availability": string(n.Availability)}
}

func networkFields(internal, encrypted bool) fields {
	return fields{"internal": strconv.FormatBool(internal), "encrypted": strconv.FormatBool(encrypted)}
}

// fieldsOf returns the parts of a value below a path. It uses reflection, so that a new field of a spec
// cannot be forgotten.
func fieldsOf[T any](path string, value T) fields {
	out := make(fields)
	out.add(path, reflect.ValueOf(value))
	return out
}

func (out fields) add(path string, v reflect.Value) {
	below := func(name string) string { return strings.TrimPrefix(path+"."+name, ".") }
	if v.IsZero() {
		return
	}
	switch _, printable := v.Interface().(fmt.Stringer); {
	case printable:
		out[path] = fmt.Sprint(v)
	case v.Kind() == reflect.Pointer && v.Elem().Kind() != reflect.Struct:
		out[path] = fmt.Sprint(v.Elem()) // also a zero
	case v.Kind() == reflect.Pointer:
		out.add(path, v.Elem())
	case v.Kind() == reflect.Struct:
		for field, value := range v.Fields() {
			name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
			out.add(below(name), value)
		}
	case v.Kind() == reflect.Map:
		for key, value := range v.Seq2() {
			out[below(key.String())] = cmp.Or(fmt.Sprint(value), `""`)
		}
	case v.Kind() == reflect.Slice && v.Type().Elem().Kind() == reflect.String:
		out[path] = fmt.Sprintf("%q", v)
	case v.Kind() == reflect.Slice && v.Type().Elem().Kind() == reflect.Struct && !v.Type().Elem().Implements(reflect.TypeFor[fmt.Stringer]()):
		for _, element := range v.Seq2() { // only the fields that are set: [cron:@daily queue:true] [cron:@hourly]
			out[path] = strings.TrimSpace(out[path] + " " + strings.TrimPrefix(fmt.Sprint(fieldsOf("", element.Interface())), "map"))
		}
	case strings.HasSuffix(path, "Bytes") && v.CanInt() && v.Int()%(1<<20) == 0:
		out[strings.TrimSuffix(path, "Bytes")] = fmt.Sprintf("%d MiB", v.Int()>>20)
	case strings.HasSuffix(path, "nanoCPUs"):
		out[strings.TrimSuffix(path, "nanoCPUs")+"cpus"] = fmt.Sprint(float64(v.Int()) / 1e9)
	default:
		out[path] = fmt.Sprintf("%+v", v)
	}
}
