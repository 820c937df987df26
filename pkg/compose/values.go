package compose

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/compose-spec/compose-go/v2/dotenv"
	"github.com/compose-spec/compose-go/v2/format"
	"github.com/compose-spec/compose-go/v2/types"
	"github.com/distribution/reference"
	"go.yaml.in/yaml/v4"

	"github.com/orch-dev/orch/pkg/api"
)

// finding is the result of a check; the zero finding accepts the value.
type finding struct {
	verdict       verdict
	message, hint string
}

func refuse(message, hint string) finding { return finding{refused, message, hint} }

// checks validate single values after interpolation. Checks that need more than the value
// are part of the conversion.
var checks = map[string]func(value string) finding{
	"services.*.image":                                  checkImage,
	"services.*.env_file.[].format":                     checkEnvFormat,
	"services.*.environment.*":                          checkTemplate,
	"services.*.environment.[]":                         checkTemplate,
	"services.*.hostname":                               checkTemplate,
	"services.*.ipc":                                    checkHostMode("host", "private", "shareable", "none"),
	"services.*.network_mode":                           checkNetworkMode,
	"services.*.pid":                                    checkHostMode("host"),
	"services.*.cgroup":                                 checkHostMode("host", "private"),
	"services.*.userns_mode":                            checkHostMode("host"),
	"services.*.container_name":                         checkName,
	"services.*.ports.[]":                               checkPort,
	"services.*.ports.[].host_ip":                       checkHostIP,
	"services.*.ports.[].mode":                          checkPortMode,
	"services.*.pull_policy":                            checkPullPolicy,
	"services.*.volumes.[]":                             checkMount,
	"services.*.volumes.[].source":                      checkTemplate,
	"services.*.volumes.[].type":                        checkMountType,
	"services.*.deploy.endpoint_mode":                   checkEndpointMode,
	"services.*.deploy.replicas":                        checkReplicas,
	"services.*.scale":                                  checkReplicas,
	"services.*.deploy.mode":                            checkMode,
	"services.*.deploy.placement.constraints.[]":        checkConstraint,
	"services.*.deploy.placement.preferences.[].spread": checkPreference,
	"services.*.configs.[].mode":                        checkFileMode,
	"services.*.secrets.[].mode":                        checkFileMode,
	clusterKey:                                          checkCluster,
	"x-orch.http":                                       checkAllRoutes,
	"networks.*.driver":                                 checkNetworkDriver,
	"networks.*.driver_opts.encrypted":                  checkEncrypted,
}

// checkChoice accepts only the given values. message has a %q for the value.
func checkChoice(message, hint string, values ...string) func(string) finding {
	return func(value string) finding {
		if slices.Contains(values, value) {
			return finding{}
		}
		return refuse(fmt.Sprintf(message, value), hint)
	}
}

var (
	checkEnvFormat     = checkChoice("unknown env file format %q", "use raw, or omit it", dotenv.DotEnv, rawFormat)
	checkEndpointMode  = checkChoice("%q is not an endpoint mode", "use vip or dnsrr", string(api.EndpointVIP), string(api.EndpointDNSRR))
	checkNetworkDriver = checkChoice("unknown network driver %q", "omit driver", "", "overlay", "bridge")
	checkWriters       = checkChoice("%q is not a number of writers", "use one or many", oneWriter, manyWriters)

	checkMode = checkChoice("%q is not a mode", "use replicated, global, replicated-job or global-job",
		string(api.ModeReplicated), string(api.ModeGlobal), string(api.ModeReplicatedJob), string(api.ModeGlobalJob))
	checkMountType = checkChoice("mounts of type %q are not supported", "use volume, bind or tmpfs",
		types.VolumeTypeVolume, types.VolumeTypeBind, types.VolumeTypeTmpfs)
	checkPortMode = checkChoice("%q is not a port mode", "use ingress (published on all nodes) or host (published on nodes with a task)",
		"ingress", portOfHost)
)

// checkEncrypted rejects values that are not booleans, because the user may expect
// encryption.
func checkEncrypted(value string) finding {
	if _, err := strconv.ParseBool(value); value != "" && err != nil {
		return refuse(fmt.Sprintf("%q is neither true nor false", value), "an empty value turns encryption on")
	}
	return finding{}
}

func (s *scan) check(n *yaml.Node, value, at, pattern string) {
	check, ok := checks[pattern]
	if !ok {
		return
	}
	f := check(value)
	if (f.hint == "" || len(s.read[at].unset) > 0) && n.Kind == yaml.ScalarNode && n.Value != value && !mayBeSecret(pattern) {
		f.hint = fmt.Sprintf("the value comes from %q", n.Value)
	}
	switch f.verdict {
	case warned:
		s.warn(n, at, f.message, f.hint)
	case refused:
		s.fail(n, at, f.message, f.hint)
	}
}

// secretive lists keys whose values may contain passwords. No message quotes these values
// or anything below them.
var secretive = []string{
	"services.*.annotations", "services.*.build.args", "services.*.build.labels", "services.*.command", "services.*.deploy.labels",
	"services.*.entrypoint", "services.*.environment", "services.*.healthcheck.test", "services.*.labels", "services.*.logging.options",
	"services.*.post_start", "services.*.pre_stop",
	"configs.*.content", "volumes.*.driver_opts", backupKey + ".dump",
}

func mayBeSecret(pattern string) bool {
	return slices.ContainsFunc(secretive, func(top string) bool { return pattern == top || strings.HasPrefix(pattern, top+".") })
}

// texts lists mappings whose values are strings for the programs that read them, whatever
// type YAML gives them.
var texts = []string{
	"services.*.environment.*",
	"services.*.labels.*",
	"services.*.deploy.labels.*",
	"services.*.build.args.*",
}

var yamlTypes = map[string]string{"!!int": "a number", "!!float": "a number", "!!bool": "a boolean", "!!timestamp": "a date", "!!binary": "base64"}

// verbatim warns about a value that YAML changes: 1.10 becomes the number 1.1, and 0545
// becomes 357.
func (s *scan) verbatim(n *yaml.Node, at, pattern string) {
	if !slices.Contains(texts, pattern) || n.ShortTag() == "!!str" {
		return
	}
	var value any
	if err := n.Decode(&value); err != nil {
		return // reported when the file is loaded
	}
	if fmt.Sprint(value) != n.Value {
		s.warn(n, at, "YAML reads "+yamlTypes[n.ShortTag()]+" here and changes the value", "put it in quotes to keep it as written")
	}
}

// checkReplicas reads the number itself, because compose-go lets a large one overflow.
func checkReplicas(value string) finding {
	if n, _ := strconv.ParseInt(value, 0, 64); n > api.MaxReplicas { // the largest number, if it is out of range
		return refuse(fmt.Sprintf("%s is more than %d", value, api.MaxReplicas), "")
	}
	return finding{}
}

func checkImage(value string) finding {
	if _, err := reference.ParseNormalizedNamed(value); err != nil {
		return refuse(fmt.Sprintf("%q is not an image name: %s", value, strings.TrimPrefix(err.Error(), "invalid reference format: ")), "")
	}
	return finding{}
}

func checkTemplate(value string) finding {
	if unknown := api.UnknownPlaceholders(value); len(unknown) > 0 {
		return finding{warned, "unknown placeholder " + unknown[0] + ", which is kept as text",
			"known are {{." + strings.Join(api.Placeholders(), "}}, {{.") + "}}"}
	}
	return finding{}
}

func checkName(value string) finding {
	if !hostName.MatchString(value) || len(value) > 253 {
		return refuse(fmt.Sprintf("%q is not a valid host name", value), "")
	}
	return finding{}
}

func checkPort(value string) finding {
	ports, err := types.ParsePortConfig(value)
	if err != nil {
		return refuse(fmt.Sprintf("%q is not a port: %v", value, err), "write for example 8080:80, 8000-8002:8000-8002/udp or 127.0.0.1:8080:80")
	}
	for _, p := range ports {
		if strings.Contains(p.Published, "-") {
			return refuse(fmt.Sprintf("%q publishes one port on a range of ports", value), "give one port, or omit it to have one chosen")
		}
	}
	return finding{}
}

func checkHostIP(value string) finding {
	if _, err := netip.ParseAddr(value); err != nil {
		return refuse(fmt.Sprintf("%q is not an IP address", value), "")
	}
	return finding{}
}

// portOfHost is the mode of a port that is published only on nodes with a task.
const portOfHost = "host"

// mountOptions lists the options of a mount's short form.
var mountOptions = slices.Concat(format.Propagations, []string{
	"ro", "rw", "nocopy", types.SELinuxShared, types.SELinuxPrivate, "consistent", "cached", "delegated",
})

// checkMount checks the short form of a mount. It warns about unknown options, which
// compose-go ignores: a misspelt ro would leave the mount writable.
func checkMount(value string) finding {
	if _, err := format.ParseVolume(value); err != nil {
		_, why, _ := strings.Cut(strings.TrimPrefix(err.Error(), "invalid spec: "), value+": ")
		return refuse(fmt.Sprintf("%q is not a mount: %s", value, cmp.Or(why, "it is empty")), "write for example data:/var/lib/data or ./site:/srv:ro")
	}
	if parts := strings.Split(value, ":"); len(parts) > 2 {
		for option := range strings.SplitSeq(parts[len(parts)-1], ",") {
			if !slices.Contains(mountOptions, option) {
				return finding{warned, fmt.Sprintf("unknown option %q is ignored", option), "use ro, rw, nocopy or a propagation such as rslave"}
			}
		}
	}
	return checkTemplate(value)
}

// driveLetterHint explains a mount such as d:/data, which compose-go does not split after the volume's name.
func driveLetterHint(m api.Mount) string {
	if name, _, ok := strings.Cut(cmp.Or(m.Source, m.Target), ":/"); ok && len(name) == 1 {
		return fmt.Sprintf("the volume name %q is read as a Windows drive letter: use a longer name", name)
	}
	return ""
}

// nodeAttributes lists the keys of constraints other than labels.
var nodeAttributes = []string{"node.id", "node.hostname", "node.ip", "node.role", "node.platform.os", "node.platform.arch"}

const constraintForm = "write for example node.role==worker or node.labels.disk!=slow"

func checkConstraint(value string) finding {
	_, f := parseConstraint(value)
	return f
}

// parseConstraint parses KEY==VALUE or KEY!=VALUE. KEY=VALUE is a common mistake, accepted
// as == with a warning.
func parseConstraint(text string) (api.Constraint, finding) {
	i := strings.IndexAny(text, "=!")
	if i < 0 {
		return api.Constraint{}, refuse(fmt.Sprintf("%q is not a constraint", text), constraintForm)
	}
	var f finding
	c := api.Constraint{Key: strings.TrimSpace(text[:i])}
	switch rest := text[i:]; {
	case strings.HasPrefix(rest, string(api.OpEqual)):
		c.Op, c.Value = api.OpEqual, strings.TrimSpace(rest[2:])
	case strings.HasPrefix(rest, string(api.OpNotEqual)):
		c.Op, c.Value = api.OpNotEqual, strings.TrimSpace(rest[2:])
	case rest[0] == '=':
		c.Op, c.Value = api.OpEqual, strings.TrimSpace(rest[1:])
		f = finding{warned, fmt.Sprintf("%q means %q", text, c), "write == in constraints"}
	}
	c.Key = knownCase(c.Key)
	if c.Op == "" || c.Key == "" || c.Value == "" || strings.ContainsAny(c.Key, " \t") || strings.ContainsAny(c.Value, "=!\n") {
		return c, refuse(fmt.Sprintf("%q is not a constraint", text), constraintForm)
	}
	if problem := checkAttribute(c); problem.verdict != honoured {
		return c, problem
	}
	return c, f
}

func checkAttribute(c api.Constraint) finding {
	switch {
	case isLabel(c.Key):
		return finding{}
	case !slices.Contains(nodeAttributes, c.Key):
		return refuse(fmt.Sprintf("nodes have no attribute %q", c.Key), "use "+strings.Join(nodeAttributes, ", ")+", node.labels.NAME or engine.labels.NAME")
	case c.Key == "node.role" && c.Value != string(api.RoleManager) && c.Value != string(api.RoleWorker):
		return refuse(fmt.Sprintf("%q is not a role", c.Value), "use manager or worker")
	case c.Key == "node.ip":
		_, addrErr := netip.ParseAddr(c.Value)
		_, prefixErr := netip.ParsePrefix(c.Value)
		if addrErr != nil && prefixErr != nil {
			return refuse(fmt.Sprintf("%q is neither an IP address nor a CIDR", c.Value), "")
		}
	}
	return finding{}
}

// labelPrefixes are the beginnings of the keys of labels.
var labelPrefixes = []string{"node.labels.", "engine.labels."}

// knownCase returns a constraint's key as the nodes' attributes are written. Docker Swarm accepts
// node.Labels.disk and NODE.ROLE too.
func knownCase(key string) string {
	for _, name := range nodeAttributes {
		if strings.EqualFold(key, name) {
			return name
		}
	}
	for _, prefix := range labelPrefixes {
		if n := len(prefix); len(key) > n && strings.EqualFold(key[:n], prefix) {
			return prefix + key[n:]
		}
	}
	return key
}

// isLabel reports whether key is a label of a node or of its engine.
func isLabel(key string) bool {
	return slices.ContainsFunc(labelPrefixes, func(prefix string) bool { return strings.HasPrefix(key, prefix) && key != prefix })
}

// checkPreference accepts the keys of constraints: tasks can be spread over any attribute.
func checkPreference(value string) finding {
	if isLabel(value) || slices.Contains(nodeAttributes, value) {
		return finding{}
	}
	return refuse(fmt.Sprintf("tasks cannot be spread over %q", value), "use a label: node.labels.NAME or engine.labels.NAME")
}

// ParseConstraint parses a placement constraint, KEY==VALUE or KEY!=VALUE.
func ParseConstraint(text string) (api.Constraint, error) {
	c, f := parseConstraint(text)
	return c, asError(f)
}
