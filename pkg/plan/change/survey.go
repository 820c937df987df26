package change

import (
	"github.com/orch-dev/orch/pkg/plan/database"
	"github.com/orch-dev/orch/pkg/plan/home"
)

// Survey is what the nodes have answered about the services of an edit, before it was planned. A node that has not
// answered has no part in it.
type Survey struct {
	// Paths say which paths are on a network file system, and Directories which are missing.
	Paths       database.Paths
	Directories home.Answers
	// Left are the answers about the places that services leave, and Contents those about the places that they get.
	Left, Contents database.Contents
	// Firewalls are the answers about new ports.
	Firewalls Firewalls
}

// Learn gives the plan the nodes' answers. Call it before the edit of their services.
func (p *Plan) Learn(s Survey) { p.survey = s }
