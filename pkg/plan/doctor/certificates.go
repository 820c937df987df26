package doctor

import (
	"cmp"
	"fmt"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/shell"
	"github.com/orch-dev/orch/pkg/plan/overview"
)

// ownWarn is how long before its end a user's own certificate gets a warning. Nothing renews it.
const ownWarn = 14 * 24 * time.Hour

// overdue reports whether a renewal is late. It is due when a third of the life is left.
func overdue(v *api.Validity) bool { return v.Left < v.Life/4 }

func ends(v *api.Validity) string { return v.Ends.UTC().Format("2006-01-02 at 15:04 UTC") }

// certificate checks the node's own certificate. The check membership reports an expired one.
func certificate(f *node) []Finding {
	switch v := f.Certificate; {
	case v == nil || f.Refused != "":
		return nil
	case overdue(v):
		return []Finding{bad(Warn, "`journalctl -u orch -g certificate` says why; a renewal needs a manager that answers (`orch node ls`), and the external CA if there is one",
			"this node's certificate is not renewed: it expires on %s, and then the other nodes refuse this one", ends(v))}
	}
	return []Finding{ok("valid until %s", ends(f.Certificate))}
}

// hostNames checks the certificates of the front door.
func hostNames(hosts []api.HostNameFacts) []Finding {
	var out []Finding
	var valid int
	var first *api.Validity
	for _, h := range hosts {
		look := orderedCertificate
		if h.Secret != "" {
			look = ownCertificate
		}
		if found := look(h); found != nil {
			out = append(out, found...)
			continue
		}
		if valid++; first == nil || h.Certificate.Left < first.Left {
			first = h.Certificate
		}
	}
	if valid > 0 {
		out = append(out, ok("valid certificates for %s; the first expires on %s", overview.Counted(valid, "host name"), ends(first)))
	}
	return out
}

// ownCertificate returns what is wrong with a certificate from a secret.
func ownCertificate(h api.HostNameFacts) []Finding {
	do := fmt.Sprintf("`orch secret create NAME FILE` with a valid certificate and its key, name it in the route of %s, and `orch deploy`; "+
		"if the compose file has the secret, replace its file and deploy", h.Service)
	switch v := h.Certificate; {
	case v != nil && v.Left < 0:
		return []Finding{bad(Fail, do, "the certificate of %s in the secret %s expired on %s", h.Host, h.Secret, ends(v))}
	case v == nil || h.Problem != "":
		return []Finding{bad(Fail, do, "%s has no valid certificate: %s", h.Host, h.Problem)}
	case v.Left < ownWarn && overdue(v):
		return []Finding{bad(Warn, do, "the certificate of %s in the secret %s expires on %s", h.Host, h.Secret, ends(v))}
	}
	return nil
}

// orderedCertificate returns what is wrong with a certificate that the cluster gets by itself.
func orderedCertificate(h api.HostNameFacts) []Finding {
	do := fmt.Sprintf("fix this problem; orch then requests the certificate again, and `orch http ls --filter name=%s` says when", shell.Word(h.Host))
	why := cmp.Or(h.Problem, "no order has been completed; that needs a leader and a running front door")
	switch v := h.Certificate; {
	case v == nil:
		return []Finding{bad(Warn, do, "%s has no certificate from its CA yet: %s", h.Host, why)}
	case v.Left < 0:
		return []Finding{bad(Fail, do, "the certificate of %s expired on %s: %s", h.Host, ends(v), why)}
	case h.Problem != "" || overdue(v):
		return []Finding{bad(Warn, do, "the certificate of %s is not renewed, and expires on %s: %s", h.Host, ends(v), why)}
	}
	return nil
}

// accessFiles warns about access files that end. A stored context renews itself, but a file in a CI variable does not.
func accessFiles(users []api.AccessFacts) (out []Finding) {
	var first *api.AccessFacts
	for _, u := range users {
		do := fmt.Sprintf("`orch user renew %s` writes a new file; `orch user rm %[1]s` if the user is not needed", shell.Word(u.User))
		switch at := ends(&api.Validity{Ends: u.Ends}); {
		case u.Left < 0 && u.Renewed:
		case u.Left < 0:
			out = append(out, bad(Warn, do, "the access of user %s expired on %s", u.User, at))
		case u.Left < api.AccessWarning:
			out = append(out, bad(Warn, do, "the access file of user %s expires on %s; only a stored context that is in use renews itself", u.User, at))
		case first == nil || u.Left < first.Left:
			first = &u
		}
	}
	if first != nil {
		out = append(out, ok("the access file of user %s is valid until %s", first.User, ends(&api.Validity{Ends: first.Ends})))
	}
	return out
}
