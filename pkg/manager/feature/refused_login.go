package feature

// RefusedLogin is the error of Manager.CheckDeploy if a registry refuses the login for a service's image, and the
// service must stay as it is.
type RefusedLogin struct{ Err error }

func (e RefusedLogin) Error() string { return e.Err.Error() }
func (e RefusedLogin) Unwrap() error { return e.Err }
