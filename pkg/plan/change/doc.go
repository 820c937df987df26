// Package change is the one way for users to change services, stacks and nodes. It is a planner: Make turns the
// state and a user's edits into changes for the store, and Plan.Consequences says what follows from them.
//
// An Edit only says what the user wants. Make then does the same for every edit:
//
//	plan.go          runs the edits, checks what they have changed, and completes the changes
//	checks.go        lists the checks, and calls those of the features; backups.go, canary.go, encryption.go,
//	                 sidecars.go, successors.go and versions.go have them
//	databases.go     keeps two database servers off one directory; singleton.go makes a server on a shared one a singleton
//	guards.go        lists the protections whose loss is a lapse; guard_lapses.go and guard_routes.go find the losses
//	new_ports.go     finds the new ports that pass a firewall, or open a database
//	imports.go       copies files into the volume that replaces their directory; import_sources.go finds them
//	secret_variables.go  checks the secrets that are variables
//	uses.go          protects the secrets, configs and networks that services start to use
//	credentials.go   decides which registry credentials a service keeps
//	timestamps.go    sets the creation and update times
//
// The edits:
//
//	deploy.go        a stack; networks.go, files.go, orphans.go and other_command.go have its parts
//	set_service.go   a service's whole spec
//	update.go        some settings of a service
//	steer.go         pause, resume, roll back
//	func.go          an edit of a feature
//	scale.go, restart.go, remove.go, run.go, node.go
//
// The consequences are not derived from rules of their own, which could differ from the leader's:
//
//	rehearsal.go     runs the leader's planners on a copy of the state
//	part.go          leaves out the services that a plan cannot affect; ties.go has the reasons to keep one
//	consequences.go  sums up what happened there; volumes.go does so for volumes
//	warnings.go      words what a user may not expect; anonymous.go, other_file.go and outage_advice.go have more
//	describe.go      adds the difference for --plan; difference.go compares specs field by field
package change
