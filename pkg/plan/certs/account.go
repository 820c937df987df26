package certs

import (
	"bytes"
	"cmp"
	"slices"
	"time"

	"github.com/orch-dev/orch/pkg/api"
)

// AuthorizationLife is how long an authority may issue certificates to an account without validating a name
// again. This is the limit of Let's Encrypt. A former account is harmless afterwards.
const AuthorizationLife = 30 * 24 * time.Hour

// Account returns the cluster's ACME account, or nil if there is none yet.
func Account(snap *api.Snapshot) *api.ACMEAccount {
	return valueIn[api.ACMEAccount](snap.Files[FileID(api.ClassDoorKey, api.DoorKeyAccount)])
}

// WriteAccount returns the change that stores the ACME account.
func WriteAccount(snap *api.Snapshot, account *api.ACMEAccount, now time.Time) api.Change {
	return Store(snap, api.ClassDoorKey, api.DoorKeyAccount, account, now)
}

// MustReplace reports whether the account's key is compromised, or belongs to a former authority of the nodes.
// No order may use such an account.
func MustReplace(snap *api.Snapshot, account *api.ACMEAccount) bool {
	return account.Compromised || account.Of != snap.Cluster.Issuer().ID()
}

// MayUse reports whether a key is that of the present account, and orders may use it.
func MayUse(snap *api.Snapshot, key []byte) bool {
	account := Account(snap)
	return account != nil && bytes.Equal(account.Key, key) && !MustReplace(snap, account)
}

// NewAccount returns an account with a new key. It takes the place of the stored account, if there is one.
func NewAccount(snap *api.Snapshot, key []byte, now time.Time) *api.ACMEAccount {
	next := &api.ACMEAccount{Key: key, Of: snap.Cluster.Issuer().ID()}
	old := Account(snap)
	if old == nil {
		return next
	}
	next.Former, next.Roots = withFormer(old, now), old.Roots
	rememberRoots(next, Settings(snap))
	if old.URL != "" || old.Registration != nil { // a refusal should show now, and not at the next renewal
		next.Registration = &api.ACMERegistration{}
	}
	return next
}

// rememberRoots adds the roots of the settings' authority, if it is a private one.
func rememberRoots(account *api.ACMEAccount, settings api.HTTPSettings) {
	if len(settings.Roots) == 0 {
		return
	}
	if account.Roots == nil {
		account.Roots = make(map[string][]byte)
	}
	account.Roots[settings.Directory] = settings.Roots
}

// Registered records that the authority of the settings knows the account by a URL.
func Registered(account *api.ACMEAccount, settings *api.HTTPSettings, url string, now time.Time) {
	directory := Directory(settings)
	if account.Directory != directory {
		account.Former = withFormer(account, now)
	}
	account.Former = slices.DeleteFunc(account.Former, func(f api.FormerACMEAccount) bool {
		return f.Directory == directory && bytes.Equal(f.Key, account.Key) // the cluster has returned to it
	})
	account.Directory, account.URL, account.Email = directory, url, settings.Email
	account.Registration = nil
	rememberRoots(account, *settings)
}

// withFormer returns the former accounts, and the present one if it is registered.
func withFormer(account *api.ACMEAccount, now time.Time) []api.FormerACMEAccount {
	if account.URL == "" {
		return account.Former
	}
	present := api.FormerACMEAccount{Key: account.Key, Directory: account.Directory, URL: account.URL, Since: now}
	return append(slices.Clip(account.Former), present)
}

// IsReplaced reports whether a former account has another key than the present one, so that it must be deactivated.
func IsReplaced(account *api.ACMEAccount, former *api.FormerACMEAccount) bool {
	return !bytes.Equal(former.Key, account.Key)
}

// WithoutOrders returns the changes that end all orders in progress. Only the account that has made an order can
// continue it.
func WithoutOrders(snap *api.Snapshot, now time.Time) (changes []api.Change) {
	for _, host := range Stored(snap) {
		if state := State(snap, host); state.Order != "" {
			state.Order, state.OrderKey = "", nil
			changes = append(changes, Write(snap, host, state, now))
		}
	}
	return changes
}

// Roots returns whom to trust at an authority that the cluster uses or has used. Nil selects the system's roots.
func Roots(snap *api.Snapshot, directory string) []byte {
	if settings := Settings(snap); Directory(&settings) == directory {
		return settings.Roots
	}
	if account := Account(snap); account != nil {
		return account.Roots[directory]
	}
	return nil
}

// RegistrationCredentials returns ACMERegistration.Credentials. The text changes when a user corrects the authority
// or the external account.
func RegistrationCredentials(snap *api.Snapshot) string {
	settings := Settings(snap)
	return settings.Directory + " " + credentials(snap.NewestSecrets(), &settings, "")
}

// pendingAccount returns what is left of the account's replacement, or nil.
func pendingAccount(snap *api.Snapshot) *api.PendingAccount {
	account := Account(snap)
	if account == nil {
		return nil
	}
	var problems []string
	if account.Registration != nil {
		problems = append(problems, account.Registration.Problem)
	}
	for _, former := range account.Former {
		if IsReplaced(account, &former) {
			problems = append(problems, former.Problem)
		}
	}
	switch {
	case MustReplace(snap, account):
		return &api.PendingAccount{}
	case len(problems) == 0:
		return nil
	case snap.IsRehearsal():
		return &api.PendingAccount{Problem: inRehearsal}
	}
	return &api.PendingAccount{Problem: cmp.Or(problems...)}
}
