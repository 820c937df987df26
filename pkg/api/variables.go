package api

// VariableUse says that a compose file has made a setting from a variable. Only the command line knows that. It
// reports the variables that are not set, and those that are named like a password.
type VariableUse struct {
	// Owner is the full name of a service. For a secret or config it is FileOwner.
	Owner string `json:"owner"`
	// Setting is the name that pkg/plan/passwords gives the setting: "command", "environment.DB_PASSWORD".
	Setting  string `json:"setting,omitempty"`
	Variable string `json:"variable,omitempty"`
	// Unset: the variable is not set, or is empty. Fallback then is what the compose file uses in its place.
	Unset    bool   `json:"unset,omitempty"`
	Fallback string `json:"fallback,omitempty"`
	// MissingFile is an optional env_file that does not exist. The use then has only an Owner beside it.
	MissingFile string `json:"missingFile,omitempty"`
}

// FileOwner returns the VariableUse.Owner of a secret or config.
func FileOwner(class FileClass, name string) string { return string(class) + " " + name }
