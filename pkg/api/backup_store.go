package api

import "time"

// StoreLocation says where a restic repository is, and how to log in there.
type StoreLocation struct {
	// Repository is restic's address: s3:..., sftp:..., or an absolute path that every node has.
	Repository string `json:"repository"`
	// Env has restic's variables for the backend, such as AWS_ACCESS_KEY_ID.
	Env        map[string]string `json:"env,omitempty"`
	SSHKey     string            `json:"sshKey,omitempty"`     // private, for sftp:
	KnownHosts string            `json:"knownHosts,omitempty"` // lines of a known_hosts file, for sftp:
	CACert     string            `json:"caCert,omitempty"`     // PEM, for a server with a private CA
}

// StoreAccess opens a store. A node gets it with a request, and keeps it only until it has answered.
type StoreAccess struct {
	Name string `json:"name"`
	StoreLocation
	// Password is the nodes' own password of the repository. It does not decrypt the cluster's state in there.
	Password string `json:"password"`
	KeyHint  string `json:"keyHint,omitempty"` // restic's ID of the key that Password opens
	// AppendOnly: the login is not meant to delete snapshots. The node reports BackupProgress.Torn instead.
	AppendOnly bool `json:"appendOnly,omitempty"`
}

// CreateStoreRequest adds a store of backups. It creates the repository, unless one exists that Key opens.
type CreateStoreRequest struct {
	Name string `json:"name"`
	StoreLocation
	Key string `json:"key,omitempty"` // empty: a new one is generated
	// Workers is a second login, which workers get in place of the first. Its Repository is empty if they use the
	// store's address.
	Workers *StoreLocation `json:"workers,omitempty"`
}

// UpdateStoreRequest replaces the fields of a store's location that are set. The repository must stay the same.
type UpdateStoreRequest struct {
	Name string `json:"name"`
	StoreLocation
	// Workers adds a login for workers, or replaces its fields that are set. See CreateStoreRequest.
	Workers *StoreLocation `json:"workers,omitempty"`
	// NoWorkerLogin removes that login, so that workers get the store's own again.
	NoWorkerLogin bool `json:"noWorkerLogin,omitempty"`
	// ForgetMissing gives up the recorded backups that have vanished from the repository.
	ForgetMissing bool `json:"forgetMissing,omitempty"`
}

// StoreRequest names a store.
type StoreRequest struct {
	Name string `json:"name"`
}

// StoreResponse has the key that opens all backups of a store.
type StoreResponse struct {
	Key      string   `json:"key"`
	Existed  bool     `json:"existed,omitempty"`  // the repository was not created now
	Imported int      `json:"imported,omitempty"` // backups that were found in it
	Unusable []string `json:"unusable,omitempty"` // hostnames of the nodes that cannot use the store; Warnings says why
	Warnings []string `json:"warnings,omitempty"`
}

// StoreList lists the stores by name.
type StoreList struct {
	Stores []StoreEntry `json:"stores"`
}

// StoreEntry is a row of `orch volume store ls`. It has no secrets.
type StoreEntry struct {
	Name       string       `json:"name"`
	Repository string       `json:"repository"`
	Backups    int          `json:"backups"`
	LastState  time.Time    `json:"lastState,omitzero"` // the last backup of the cluster's state
	Problem    string       `json:"problem,omitempty"`
	Workers    WorkerRights `json:"workers,omitempty"`
}

// WorkerRights says what the login that workers get can do in a store.
type WorkerRights string

const (
	WorkersHaveFullLogin WorkerRights = "full login"  // the store has no second login
	WorkersAppendOnly    WorkerRights = "append-only" // their login has failed to delete a snapshot in the last test
	WorkersCanDelete     WorkerRights = "can delete"  // it has deleted one
	WorkersUntested      WorkerRights = "untested"    // that test had no clear result
)
