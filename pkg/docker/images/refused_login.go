package images

import (
	"fmt"
	"regexp"
	"strings"

	cerrdefs "github.com/containerd/errdefs"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/docker/internal/dockerd"
)

const howToLogIn = "run `docker login`, and deploy with --with-registry-auth"

// noSuchRepository is the standard text for a valid token that does not cover the repository. Docker Hub also
// answers with it if the repository does not exist.
const noSuchRepository = "requested access to the resource is denied"

// maxRefusal limits the registry's own words in a message, in bytes.
const maxRefusal = 200

// refusal matches a response 401 or 403 of a registry or its token server, in an engine's error. The engine passes
// on only the text: the error code with the registry's message, or else the status.
var refusal = regexp.MustCompile(`(?im)(?:^|: )((?:unauthorized|denied)(?:: .*)?)$|\b(HTTP 40[13]|401 Unauthorized|403 Forbidden)\b`)

// withOrWithout calls a registry with a login, which may be nil. After a refusal it tries without, because some
// registries refuse an expired token even for a public image. If that fails too, it returns the first error.
func withOrWithout(login *api.RegistryAuth, call func(auth string) error) error {
	auth, err := EncodeAuth(login)
	if err != nil {
		return err
	}
	err = call(auth)
	if err != nil && login != nil && refusalIn(err) != "" && call("") == nil {
		return nil
	}
	return err
}

// refusalIn returns the words with which a registry has refused a request, and "" for any other error.
func refusalIn(err error) string {
	text := dockerd.Plain(err.Error())
	if found := refusal.FindStringSubmatch(text); found != nil {
		return found[1] + found[2]
	}
	if message, is := strings.CutPrefix(text, "error from registry: "); is && (cerrdefs.IsUnauthorized(err) || cerrdefs.IsPermissionDenied(err)) {
		return message // a pull with containerd's image store
	}
	return ""
}

// loginProblem returns the message for a registry that has refused the credentials, and "" for any other error.
func loginProblem(err error, credentials *api.RegistryAuth) string {
	words := refusalIn(err)
	if credentials == nil || words == "" || strings.Contains(err.Error(), noSuchRepository) {
		return ""
	}
	if len(words) > maxRefusal {
		words = strings.ToValidUTF8(words[:maxRefusal], "") + "..."
	}
	return fmt.Sprintf("the registry refuses the login with %q: %s", words, howToLogIn)
}
