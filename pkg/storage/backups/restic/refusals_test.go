package restic

import (
	"strings"
	"testing"
	"time"
)

// The advice that follows a refusal.
const (
	fixLogin  = "check the credentials"
	fixRegion = "aws_default_region"
	fixClock  = "the node's clock is wrong"
)

// refusals has real messages of S3 servers. restic prints only the message of an error, not its code. Names and IDs
// in the messages are replaced or left out.
//
// Hetzner sends a code with an empty message. Its rows have the words that restic then prints for that code.
var refusals = []struct {
	provider, event, message string
	kind                     error
	advice, source           string
}{
	{"Amazon", "denied delete", `User: arn:aws:sts::1:assumed-role/a/b is not authorized to perform: s3:DeleteObject on resource: "arn:aws:s3:::bucket/key" because no identity-based policy allows the s3:DeleteObject action`,
		ErrDenied, fixLogin, "https://github.com/exercism/website/issues/7991"},
	{"Amazon", "denied read", "Access Denied.", ErrDenied, fixLogin, "https://github.com/restic/restic/issues/3258"},
	{"Amazon", "wrong key ID", "The AWS Access Key Id you provided does not exist in our records.", ErrDenied, fixLogin, "https://github.com/raster-foundry/raster-foundry/issues/289"},
	{"Amazon", "wrong secret", "The request signature we calculated does not match the signature you provided. Check your key and signing method.",
		ErrDenied, fixLogin, "https://github.com/thoughtbot/paperclip/issues/1881"},
	{"Amazon", "expired token", "The provided token has expired.", ErrDenied, "credentials that do not expire", "https://github.com/craftcms/aws-s3/issues/182"},
	{"Amazon", "object lock", "Access Denied because object protected by object lock.", ErrDenied, "shorten the bucket's lock", "https://github.com/versity/versitygw/issues/1330"},
	{"Amazon", "wrong region", "The authorization header is malformed; the region 'us-east-1' is wrong; expecting 'eu-central-1'",
		ErrRefused, fixRegion, "https://github.com/cloudquery/cloudquery/issues/8"},
	{"Amazon", "wrong endpoint", "The bucket you are attempting to access must be addressed using the specified endpoint. Please send all future requests to this endpoint.",
		ErrRefused, fixRegion, "https://github.com/restic/restic/issues/363"},
	{"Amazon", "redirect", "301 Moved Permanently", ErrRefused, fixRegion, "https://github.com/restic/restic/issues/3909"},
	{"Amazon", "redirect without a target", "Head https://bucket.s3.dualstack.us-east-1.amazonaws.com/path/config: 301 response missing Location header",
		ErrRefused, fixRegion, "https://github.com/restic/restic/issues/1671"},
	{"Amazon", "clock", "The difference between the request time and the current time is too large.", ErrRefused, fixClock, "https://github.com/aws/aws-sdk-php/issues/612"},

	{"Backblaze", "denied write", "not entitled", ErrDenied, fixLogin, "https://github.com/eduardolat/pgbackweb/issues/97"},
	{"Backblaze", "wrong key ID", "The key '0001' is not valid", ErrDenied, "the endpoint of the key's region", "https://github.com/peak/s5cmd/issues/269"},
	{"Backblaze", "master key", "Malformed Access Key Id", ErrDenied, fixLogin, "https://github.com/timmyomahony/craft-remote-backup/issues/11"},
	{"Backblaze", "wrong signature", "Signature validation failed", ErrDenied, fixLogin, "https://github.com/laurent22/joplin/issues/7359"},
	{"Backblaze", "status alone", "401", ErrDenied, fixLogin, "https://github.com/restic/restic/issues/4631"},
	{"Backblaze", "no repository", "The specified key does not exist.", ErrNoRepository, "check the location", "https://github.com/nicotsx/zerobyte/issues/335"},
	// These two are from Backblaze's native API.
	{"Backblaze", "storage cap", "Cannot upload files, storage cap exceeded. See the Caps & Alerts page to increase your cap.", ErrFull, "make room", "https://github.com/restic/restic/issues/3265"},
	{"Backblaze", "download cap", "Cannot download file, download bandwidth or transaction (Class B) cap exceeded. See the Caps & Alerts page to increase your cap.",
		ErrRefused, "raise the account's cap", "https://github.com/alangrainger/share-note/issues/63"},

	{"Cloudflare", "denied list", "Access Denied", ErrDenied, fixLogin, "https://github.com/1Panel-dev/1Panel/issues/3201"},
	{"Cloudflare", "wrong credentials", "Unauthorized", ErrDenied, fixLogin, "https://github.com/OpenListTeam/OpenList/issues/1477"},
	{"Cloudflare", "secret as key ID", "Credential access key has length 64, should be 32", ErrDenied, fixLogin, "https://github.com/cloudflare/cloudflare-docs/pull/9557"},
	{"Cloudflare", "bucket lock", "The object is locked by the bucket policy.", ErrDenied, "shorten the bucket's lock",
		"https://github.com/mlorentedev/kubelab/blob/159fbda8b618611557a8720bc8982777d930d138/specs/BACKUP-057/verification.md"},
	{"Cloudflare", "wrong region", "The region name 'cn-north-1' is not valid. Must be one of: wnam, enam, weur, eeur, apac, oc, auto", ErrRefused, fixRegion, "https://github.com/jeessy2/backup-x/issues/127"},
	{"Cloudflare", "missing bucket", "The specified bucket does not exist.", ErrNoRepository, "check the location", "https://github.com/lvillis/s3-rs/issues/2"},

	{"Hetzner", "denied", "Access Denied.", ErrDenied, fixLogin, "https://github.com/yandex-cloud/k8s-csi-s3/issues/157"},
	{"Hetzner", "SignatureDoesNotMatch", "The request signature we calculated does not match the signature you provided. Check your key and signing method.",
		ErrDenied, fixLogin, "https://github.com/benbjohnson/litestream/issues/1059"},
	{"Hetzner", "NoSuchKey", "The specified key does not exist.", ErrNoRepository, "check the location", "https://github.com/nextcloud/files_versions_s3/issues/55"},

	{"Wasabi", "denied delete", "User: arn:aws:iam::1:user/a is not authorized to perform: s3:DeleteObject on resource: arn:aws:s3:::bucket/key with an explicit deny",
		ErrDenied, fixLogin, "https://github.com/gigascience/gigadb-website/pull/1139"},
	{"Wasabi", "denied delete, short", "Access Denied", ErrDenied, fixLogin, "https://github.com/gigascience/gigadb-website/pull/1139"},
	{"Wasabi", "denied new bucket", "User: arn:aws:iam::1:user/a is not authorized to perform: s3:CreateBucket on resource: arn:aws:s3:::bucket",
		ErrDenied, fixLogin, "https://github.com/rclone/rclone/issues/4913"},
	{"Wasabi", "slow upload", "Your socket connection to the server was not read from or written to within the timeout period", ErrUnreachable, "check the network", "https://github.com/restic/restic/issues/2344"},

	{"MinIO", "status alone", "400 Bad Request", ErrRefused, fixRegion, "https://github.com/restic/restic/issues/2698"},
	{"MinIO", "clock", "The difference between the request time and the server's time is too large.", ErrRefused, fixClock, "https://github.com/lhns/restic-android/issues/212"},
	{"unnamed", "quota", "Error response code QuotaExceeded.", ErrFull, "make room", "https://github.com/restic/restic/issues/2828"},
}

// openingFails returns the output of restic 0.14 for any failure to open a repository.
func openingFails(message string) []string {
	return []string{"Fatal: unable to open config file: Stat: " + message, "Is there a repository at the following location?", "s3:https://host/bucket"}
}

func TestRefusalsOfProviders(t *testing.T) {
	for _, r := range refusals {
		t.Run(r.provider+"/"+r.event, func(t *testing.T) {
			t.Log(r.source)
			fails(t, new(Repo).explain(openingFails(r.message), ErrFailed, ""), r.kind, r.advice)
			if r.kind == ErrUnreachable || strings.Contains(r.message, "key does not exist") {
				return // a retry may help, or restic makes none
			}
			// A newer restic retries for a quarter of an hour. The second refusal ends the run.
			w := &watch{repo: new(Repo), patience: time.Hour, progressAt: time.Now(), failing: map[string]time.Time{}}
			for range 2 {
				w.complain([]byte("Stat(<config/>) returned error, retrying after 1s: Stat: " + r.message))
			}
			fails(t, w.check(0, time.Now()), r.kind, r.advice)
		})
	}
}

// An unknown refusal must not pass for a missing repository, which orch would try to create, or let a user remove.
func TestUnknownRefusal(t *testing.T) {
	fails(t, new(Repo).explain(openingFails("Error response code SomethingNew."), ErrFailed, ""), ErrFailed, "somethingnew")
}

// prune exits with 0 if the store refuses to delete data.
func TestRefusedPrune(t *testing.T) {
	w := &watch{repo: new(Repo)}
	w.complain([]byte("Remove(<data/4de1b7dfaa>) failed: client.RemoveObject: Access Denied."))
	w.complain([]byte("unable to remove data/4de1b7dfaa from the repository"))
	fails(t, w.result(nil), ErrDenied, fixLogin)
}
