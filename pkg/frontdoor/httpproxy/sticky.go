package httpproxy

import (
	"hash/fnv"
	"net/http"
	"strconv"

	"github.com/orch-dev/orch/pkg/api"
)

// stickyTask returns the task that served this client's earlier requests to the service, or "". The client may
// have invented it.
func stickyTask(r *http.Request, service string) api.TaskID {
	c, err := r.Cookie(stickyName(service))
	if err != nil {
		return ""
	}
	return api.TaskID(c.Value)
}

// stickTo makes the client's next requests to the service go to the same task, through any node. The cookie
// has the task's ID: random text that means nothing outside the cluster.
func stickTo(w http.ResponseWriter, r *http.Request, service string, task api.TaskID) {
	http.SetCookie(w, &http.Cookie{
		Name: stickyName(service), Value: string(task), Path: "/",
		HttpOnly: true, Secure: r.Header.Get("X-Forwarded-Proto") == "https", SameSite: http.SameSiteLaxMode,
	})
}

// stickyName differs by service, because paths of a host may belong to several. It does not show the service's
// name.
func stickyName(service string) string {
	h := fnv.New32a()
	h.Write([]byte(service))
	return "orch-" + strconv.FormatUint(uint64(h.Sum32()), 36)
}
