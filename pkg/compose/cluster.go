package compose

import (
	"slices"

	"github.com/orch-dev/orch/pkg/api"
)

const (
	clusterKey       = "x-orch.cluster"
	misplacedCluster = "write x-orch: {cluster: NAME} at the top of the file"
	whichCluster     = "write the name or the ID that `orch cluster inspect` shows"
)

// checkCluster also refuses an empty value, as from an unset variable: the file would go to any cluster.
func checkCluster(value string) finding {
	if api.ValidateName("cluster", value) != nil {
		return refuse("this is no name or ID of a cluster", whichCluster)
	}
	return finding{}
}

// cluster returns the last value of x-orch.cluster in the scanned files, also in included ones; "" if there is none.
func (s *scan) cluster() string {
	_, isWritten := s.places[clusterKey]
	given, isText := s.read[clusterKey]
	if isWritten && !isText {
		s.failIfRefused(clusterKey, checkCluster(""))
	}
	return given.value
}

// Identify returns the Stack and the Cluster that Load would return for a command line without a stack. It needs
// neither the files of secrets nor the services' variables.
func Identify(sources []Source, opts Options) (stack, cluster string, _ error) {
	stack = usualName(nameOf(sources, opts.Env), opts)
	files, err := scanFiles(stack, sources, opts)
	if err != nil {
		return "", "", err
	}
	if files.hasEnded() { // the cluster may be in the unread part
		return "", "", files.refusal(files.problems)
	}
	cluster = files.cluster()
	problems := slices.DeleteFunc(files.problems, func(p Problem) bool { return !slices.Contains([]string{"", "name", clusterKey}, p.Path) })
	if len(problems) > 0 {
		return "", "", files.refusal(problems)
	}
	return stack, cluster, nil
}
