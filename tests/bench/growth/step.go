package main

import (
	"regexp"
	"slices"
	"strings"
)

// target is what gets the line of a step.
type target string

const (
	toOrch    target = "orch"   // the arguments of a command
	toPage    target = "web UI" // a method and a path, like the next two
	toDocker  target = "Docker API"
	toMetrics target = "metrics"
	toLab     target = "lab" // "restart": the node's daemon starts again
)

// step is one command or request. $NAME in its line and its input stands for a variable: see keeping.
type step struct {
	to    target
	line  string
	input string // standard input, or the body of a request
	node  string // empty: the manager

	keeps     *regexp.Regexp
	isUntimed bool
	isEndless bool
	isRefused bool
	judges    bool
	readsFile bool
}

func orch(line string) step    { return step{to: toOrch, line: line} }
func docker(line string) step  { return step{to: toDocker, line: line} }
func metrics(line string) step { return step{to: toMetrics, line: line} }
func action(path string) step  { return step{to: toPage, line: "POST /api" + path} }

// page is the first rendering of a view.
func page(path string) step { return step{to: toPage, line: "GET /api/view" + path}.endless() }

// deploy is a command that reads the compose file. The file counts like output.
func deploy(line string) step { return step{to: toOrch, line: line, readsFile: true} }

func (s step) on(node string) step { s.node = node; return s }

func (s step) with(input string) step { s.input = input; return s }

// keeping finds a regexp in the output. Its named groups become variables.
func (s step) keeping(pattern string) step { s.keeps = regexp.MustCompile(pattern); return s }

// untimed marks a step that only prepares or undoes another.
func (s step) untimed() step { s.isUntimed = true; return s }

// endless marks a step that the benchmark ends after its first output.
func (s step) endless() step { s.isEndless = true; return s }

// refused marks a step that needs a state which the lab does not have. It times the search that leads to the refusal.
func (s step) refused() step { s.isRefused = true; return s }

// judging marks a command whose exit status is its verdict on the cluster.
func (s step) judging() step { s.judges = true; return s }

// name returns the name of the step's row.
func (s step) name() string {
	name := string(s.to) + ": " + strings.Replace(s.line, "GET /api/view", "", 1)
	if s.to == toOrch {
		name = s.line
	}
	if s.node != "" {
		name += " (on " + s.node + ")"
	}
	if s.isRefused {
		name += " (refused)"
	}
	return name
}

// scene has steps that run together and in order. It leaves the cluster fit for any later scene.
type scene struct {
	steps  []step
	isRead bool // its steps change nothing, so the benchmark may repeat them
}

// reads returns a scene for each step.
func reads(steps ...step) (scenes []scene) {
	for _, s := range steps {
		scenes = append(scenes, scene{steps: []step{s}, isRead: true})
	}
	return scenes
}

// once returns one scene.
func once(steps ...step) []scene { return []scene{{steps: steps}} }

// firstDeploy creates the stack "shop", also if it is not selected.
var firstDeploy = deploy("deploy shop")

// lookups give all scenes their variables.
var lookups = []step{
	docker(`GET /tasks?filters={"service":["shop_web"]}`).keeping(`"ID":"(?P<task>\w+)"`),
}

// script returns all scenes, in the order in which they run.
func script() []scene {
	return slices.Concat(readingCommands, pages, endpoints, stackCommands, serviceCommands, actions, dockerWrites,
		objectCommands, volumeCommands, accessCommands, clusterCommands, lastCommands)
}
