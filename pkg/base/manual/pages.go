package manual

// The pages and sections that the program names. tests/links checks that they exist.
const (
	// OnCall has the sections that pkg/plan/doctor names.
	OnCall Page = "docs/on-call.md"

	BansWithCrowdSec  Page = "docs/reference/bans.md#with-crowdsec"
	BansWithFail2ban  Page = "docs/reference/bans.md#with-fail2ban"
	DamagedLog        Page = "docs/on-call.md#a-managers-log-is-damaged"
	DatabasePassword  Page = "docs/guides/secrets.md#change-a-databases-password"
	ExternalCA        Page = "docs/guides/external-ca.md"
	FromOlder         Page = "docs/guides/upgrade.md#from-an-older-version"
	GoingBack         Page = "docs/guides/upgrade.md#going-back"
	Grants            Page = "docs/guides/ci.md#grants"
	MirrorWithoutOrch Page = "docs/reference/mirrors.md#without-orch"
	MisplacedFiles    Page = "docs/guides/databases.md#files-in-the-wrong-place"
)
