package images

import (
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/orch-dev/orch/pkg/base/input"
)

// ContextHost returns the socket or named pipe of the current `docker context`, or "". Docker Desktop, Colima
// and OrbStack announce their engines that way.
func ContextHost() string {
	config, _ := readDockerConfig() // a damaged login does not matter here
	var meta struct {
		Endpoints struct{ Docker struct{ Host string } }
	}
	// A missing or damaged file names no context.
	id := sha256.Sum256([]byte(cmp.Or(os.Getenv("DOCKER_CONTEXT"), config.CurrentContext)))
	data, _ := input.ReadFile(filepath.Join(filepath.Dir(config.Filename), "contexts", "meta", fmt.Sprintf("%x", id), "meta.json"), input.MaxText)
	_ = json.Unmarshal(data, &meta)
	if host := meta.Endpoints.Docker.Host; strings.HasPrefix(host, "unix://") || strings.HasPrefix(host, "npipe://") {
		return host
	}
	return ""
}
