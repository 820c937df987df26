package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/orch-dev/orch/pkg/lab"
	"github.com/orch-dev/orch/tests/bench/figures"
	"github.com/orch-dev/orch/tests/bench/programs"
)

const (
	manager = "n1"
	// uiAddr and hookAddr are in the manager's namespace.
	uiAddr, hookAddr = "127.0.0.1:9479", "127.0.0.1:9480"
)

// site is a lab of one manager and two workers.
type site struct {
	*lab.Lab
	dir       string // of the commands, with the compose file of "shop"
	fileSize  int    // of that file
	variables map[string]string
	ui        int     // the PID of `orch ui`
	idle      float64 // the share of a CPU that the daemons use at rest
}

// measure returns the samples of the selected steps in a new cluster, by their names. A failure ends only its scene.
func measure(ctx context.Context, out io.Writer, opt options, size shape) (_ map[string]sample, err error) {
	s := &site{}
	if s.dir, err = os.MkdirTemp("", "orch-bench-"); err != nil {
		return nil, err
	}
	defer os.RemoveAll(s.dir)
	if s.Lab, err = lab.Up(ctx, lab.Options{Name: fmt.Sprint("bench-growth-", os.Getpid()), Managers: 1, Binary: opt.program}); err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, s.Down(context.Background())) }()
	s.variables = map[string]string{"dir": s.dir, "image": programs.Image("v1"), "hook": "http://" + hookAddr}
	fmt.Fprintf(out, "%v\n", size)
	first, err := s.fill(ctx, size)
	if err != nil {
		return nil, err
	}
	stop, err := s.serve(ctx)
	if err != nil {
		return nil, err
	}
	defer stop()
	samples := map[string]sample{firstDeploy.name(): first}
	var failures []error
	for _, sc := range script() {
		isSelected := func(st step) bool { return !st.isUntimed && opt.only.MatchString(st.name()) }
		if slices.ContainsFunc(sc.steps, isSelected) && ctx.Err() == nil {
			failures = append(failures, s.play(ctx, out, sc, samples))
		}
	}
	return samples, errors.Join(failures...)
}

// play adds the samples of a scene.
func (s *site) play(ctx context.Context, out io.Writer, sc scene, samples map[string]sample) error {
	for _, st := range sc.steps {
		take := s.timeChange
		if sc.isRead {
			take = s.timeRead
		}
		got, err := take(ctx, st)
		if err != nil {
			fmt.Fprintf(out, "  %v\n", err)
			return err
		}
		if !st.isUntimed {
			samples[st.name()] = got
			fmt.Fprintf(out, "  %s: %s, and %s of the daemons\n", st.name(), figures.Duration(got.command), figures.Duration(got.daemons))
		}
	}
	return nil
}

const canaryFile = `services: {web: {image: IMAGE, environment: {VERSION: "${VERSION:-1}"}, x-orch: {canary: {share: 50%}}, deploy: {replicas: 2}}}`

// fill deploys the stacks, and returns the sample of the first deploy of "shop".
func (s *site) fill(ctx context.Context, size shape) (first sample, err error) {
	files := map[string]string{
		"content":      "some text\n",
		"changed.env":  "VERSION=2\n",
		"canary.yaml":  withImage(canaryFile),
		"compose.yaml": size.file(0),
	}
	s.fileSize = len(files["compose.yaml"])
	var others, releases []step
	for stack := 1; stack < size.stacks; stack++ {
		name := stackName(stack)
		files[name+".yaml"] = size.file(stack)
		others = append(others, orch("deploy --detach -c "+name+".yaml "+name))
	}
	for release := 2; release <= size.releases; release++ {
		releases = append(releases, orch("service update --env-add RELEASE="+strconv.Itoa(release)+" shop_next"))
	}
	for name, text := range files {
		if err := os.WriteFile(filepath.Join(s.dir, name), []byte(text), 0o600); err != nil {
			return first, err
		}
	}
	s.measureIdle(ctx)
	if err := s.runAll(ctx, others); err != nil {
		return first, err
	}
	s.awaitRest(ctx)
	if first, err = s.timeChange(ctx, firstDeploy); err != nil {
		return first, err
	}
	if err := s.runAll(ctx, slices.Concat(releases, lookups)); err != nil {
		return first, err
	}
	s.variables["began"] = strconv.FormatInt(time.Now().Unix(), 10)
	s.awaitRest(ctx)
	s.measureIdle(ctx)
	return first, nil
}

func (s *site) runAll(ctx context.Context, steps []step) error {
	for _, st := range steps {
		if _, err := s.run(ctx, st); err != nil {
			return err
		}
	}
	return nil
}

// serve starts the web UI, and a receiver of notifications.
func (s *site) serve(ctx context.Context) (stop func(), _ error) {
	var listener net.Listener
	err := s.In(manager, func() (err error) {
		listener, err = net.Listen("tcp", hookAddr)
		return err
	})
	if err != nil {
		return nil, err
	}
	hook := &http.Server{Handler: http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}), ReadHeaderTimeout: patience}
	go func() { _ = hook.Serve(listener) }() // until Close
	ctx, cancel := context.WithCancel(ctx)
	open := orch("ui --no-open").endless()
	ui, err := s.start(ctx, open)
	if err != nil {
		cancel()
		return nil, errors.Join(err, hook.Close())
	}
	stop = func() {
		cancel()
		_ = ui.Wait() // it was killed
		_ = hook.Close()
	}
	link, err := open.read(ui.output)
	if err != nil {
		stop()
		return nil, err
	}
	_, s.variables["code"], _ = strings.Cut(strings.TrimSpace(string(link)), "code=")
	s.ui = ui.Process.Pid
	return stop, nil
}
