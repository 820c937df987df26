package restic

import (
	"strings"
	"testing"
)

func TestAdviceFits(t *testing.T) {
	const s3, sftp = "s3:https://host/bucket", "sftp:user@host:/path"
	for _, c := range []struct {
		repository, message string
		given               bool
		want, not           string
	}{
		{s3, "x509: certificate signed by unknown authority", true, "--ca-cert", "--known-hosts"},
		{sftp, "Host key verification failed.", true, "--known-hosts", "--ca-cert"},
		{s3, "Access Denied.", true, "check the credentials", "store update"},
		{s3, "The provided token has expired.", true, "do not expire", "store update"},
		{s3, "Access Denied.", false, "store update", "--"},
		{s3, "quota exceeded", true, "make room", "volume expire"},
		{s3, "connection refused", false, "check the network", "sftp"},
		{sftp, "connection refused", false, "subsystem sftp", "--"},
		{s3, "bucket does not exist", false, "check the location", "mounted"},
		{"/mnt/a", "repository does not exist", false, "mounted", "--"},
	} {
		r := new(Repo)
		r.access.Repository = c.repository
		var err error = r.explain([]string{c.message}, ErrFailed, "")
		if c.given {
			err = AboutGivenLogin(err)
		}
		if !strings.Contains(err.Error(), c.want) || strings.Contains(err.Error(), c.not) {
			t.Errorf("got %q, want %q without %q", err, c.want, c.not)
		}
	}
}
