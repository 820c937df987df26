package contexts

import (
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/orch-dev/orch/cmd/orch/internal/humanize"
	"github.com/orch-dev/orch/pkg/api"
)

const (
	// Variable has the content of an access file, as it is or in base64, or the file's path.
	Variable = "ORCH_ACCESS"
	// FromVariable names the context of Variable. No stored context can have this name.
	FromVariable = "$" + Variable
)

// OpenVariable makes a client from Variable. It stores nothing.
func OpenVariable() (*Opened, error) {
	r, err := readVariable(strings.TrimSpace(os.Getenv(Variable)))
	if err != nil {
		return nil, err
	}
	o, err := r.open(FromVariable)
	if err != nil {
		return nil, err
	}
	o.Client.Advice = fmt.Sprintf("no manager in %s responds; if the managers have other addresses from here, name one with `orch user renew %s --manager HOST`", Variable, r.User.Name)
	if now := time.Now(); now.After(o.own.Expires()) {
		return nil, o.ending(now)
	}
	return o, nil
}

// readVariable keeps the value out of its errors: it may be a damaged key.
func readVariable(value string) (*Access, error) {
	if value == "" {
		return nil, fmt.Errorf("%s is set but empty: check that this job gets the secret, or unset the variable", Variable)
	}
	if _, err := os.Stat(value); err == nil {
		return ReadAccess(value)
	}
	return ParseAccess([]byte(value), Variable)
}

// ending returns an error if the access of Variable has ended, or ends soon.
func (o *Opened) ending(now time.Time) error {
	end, do := o.own.Expires(), fmt.Sprintf("ask an admin for a new one (`orch user renew %s`)", o.Access.User.Name)
	switch {
	case now.After(end):
		return fmt.Errorf("the access file in %s expired on %s: %s", Variable, humanize.Minute(end), do)
	case o.Client.Outdated():
		return fmt.Errorf("the access file in %s ends when the rotation of the cluster's CA is finished: %s", Variable, do)
	case end.Sub(now) < api.AccessWarning:
		return fmt.Errorf("the access file in %s expires on %s: %s", Variable, humanize.Minute(end), do)
	}
	return nil
}

// Expires returns the end of the certificate, the zero time if it is damaged.
func (r *Access) Expires() time.Time {
	own, err := r.credentials()
	if err != nil {
		return time.Time{}
	}
	return own.Expires()
}
