package restic

import (
	"strings"
	"testing"

	"github.com/orch-dev/orch/pkg/api"
)

func TestValidate(t *testing.T) {
	const key, secret = "-----BEGIN OPENSSH PRIVATE KEY-----", "hunter2hunter2"
	s3 := func(repository string, more ...string) api.StoreLocation {
		env := map[string]string{s3KeyID: "id", s3Secret: secret}
		for _, name := range more {
			env[name] = secret
		}
		return api.StoreLocation{Repository: repository, Env: env}
	}
	sftp := func(repository string) api.StoreLocation {
		return api.StoreLocation{Repository: repository, SSHKey: key, KnownHosts: "host ssh-ed25519 AAAA"}
	}
	for _, c := range []struct {
		location api.StoreLocation
		want     string // part of the error
	}{
		{api.StoreLocation{Repository: "/mnt/my backups"}, ""},
		{api.StoreLocation{Repository: "rest:https://host.example:8000/a"}, ""},
		{s3("s3:s3.example/bucket/a", "AWS_DEFAULT_REGION"), ""},
		{s3("s3:http://[::1]:9000/bucket"), ""},
		{sftp("sftp:u1-sub@host.example:backups"), ""},
		{sftp("sftp://me@corp@[::1]:23//srv/backups"), ""},

		{api.StoreLocation{Repository: "backups"}, "absolute path"},
		{api.StoreLocation{Repository: "rclone:remote:a"}, "absolute path"},
		{api.StoreLocation{Repository: "/a\nb"}, "line break"},
		{api.StoreLocation{Repository: "/a", SSHKey: key}, "only for"},
		{api.StoreLocation{Repository: "rest:https://host.example", CACert: "text"}, "no certificate"},
		{api.StoreLocation{Repository: "rest:https://me:" + secret + "@host.example/"}, "--env"},
		{api.StoreLocation{Repository: "s3:s3.example/bucket"}, "needs credentials"},
		{s3("/a"), "takes no variables"},
		{s3("s3:s3.example"), "no bucket"},
		{s3("s3:s3.example/bucket", "RESTIC_PASSWORD_COMMAND"), "takes only"},
		{s3("s3:s3.example/bucket", "RESTIC_REPOSITORY"), "takes only"},
		{sftp("sftp:host.example:backups"), "USER@HOST"},
		{sftp("sftp:me@-v:backups"), "USER@HOST"},
		{sftp("sftp:me@two words:backups"), "USER@HOST"},
		{sftp("sftp:me@host.example:~/backups"), "does not expand"},
		{sftp("sftp://me:" + secret + "@host.example/backups"), "--ssh-key"},
		{api.StoreLocation{Repository: "sftp:me@host.example:a", SSHKey: "ssh-ed25519 AAAA"}, "without .pub"},
		{api.StoreLocation{Repository: "sftp://me@host.example:23/a", SSHKey: key}, "ssh-keyscan -p 23 host.example"},
	} {
		err := Validate(c.location)
		if (err == nil) != (c.want == "") || err != nil && (!strings.Contains(err.Error(), c.want) || strings.Contains(err.Error(), secret)) {
			t.Errorf("%q: got %v, want %q", c.location.Repository, err, c.want)
		}
	}
}
