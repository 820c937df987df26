package main

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"os"
	"os/exec"
	"strings"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	pkgdocker "github.com/orch-dev/orch/pkg/docker"
)

// patience limits one step.
const patience = 10 * time.Minute

// result is what a step has produced.
type result struct {
	output  []byte
	cpu     time.Duration // of a command
	refusal error         // the failure of a command, or the error status of a request
}

// run runs a step, checks its result, and sets its variables.
func (s *site) run(ctx context.Context, st step) (r result, err error) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	switch st.to {
	case toOrch:
		r, err = s.command(ctx, st)
	case toLab:
		err = s.restart(ctx)
	default:
		r, err = s.request(ctx, st)
	}
	if err == nil {
		err = s.accept(st, r)
	}
	if err != nil {
		return r, fmt.Errorf("%s: %w", st.name(), err)
	}
	return r, nil
}

func (s *site) accept(st step, r result) error {
	switch {
	case st.isRefused && r.refusal == nil:
		return errors.New("it was not refused")
	case st.isRefused, st.judges:
		return nil
	case r.refusal != nil:
		return fmt.Errorf("%w: %s", r.refusal, r.output[max(0, len(r.output)-1000):])
	case st.keeps == nil:
		return nil
	}
	found := st.keeps.FindSubmatch(r.output)
	if found == nil {
		return fmt.Errorf("its output does not match %v: %s", st.keeps, r.output)
	}
	for i, name := range st.keeps.SubexpNames() {
		s.variables[name] = string(found[i])
	}
	return nil
}

func (s *site) expand(text string) string {
	return os.Expand(text, func(name string) string { return s.variables[name] })
}

func (s *site) restart(ctx context.Context) error {
	if err := s.StopDaemon(ctx, manager); err != nil {
		return err
	}
	return s.Boot(ctx, manager)
}

// process is a command that has started.
type process struct {
	*exec.Cmd
	output io.Reader
	errors bytes.Buffer
}

func (s *site) start(ctx context.Context, st step) (p *process, err error) {
	p = &process{Cmd: exec.CommandContext(ctx, s.Options().Binary, strings.Fields(s.expand(st.line))...)}
	p.Dir, p.Stdin, p.Stderr = s.dir, strings.NewReader(s.expand(st.input)), &p.errors
	p.Env = []string{"HOME=" + s.dir} // for contexts
	if p.output, err = p.StdoutPipe(); err != nil {
		return nil, err
	}
	return p, s.Spawn(cmp.Or(st.node, manager), p.Cmd)
}

func (s *site) command(ctx context.Context, st step) (r result, _ error) {
	p, err := s.start(ctx, st)
	if err != nil {
		return r, err
	}
	r.output, err = st.read(p.output)
	isCut := st.isEndless && len(r.output) > 0
	if isCut {
		_ = p.Process.Kill() // it may have ended
	}
	if failure := p.Wait(); !isCut {
		r.refusal = failure
	}
	r.output = append(r.output, p.errors.Bytes()...)
	r.cpu = p.ProcessState.UserTime() + p.ProcessState.SystemTime()
	return r, err
}

// read reads all of an output, or the beginning of an endless one: a page's first message, or a command's first write.
func (s step) read(from io.Reader) (text []byte, err error) {
	switch {
	case !s.isEndless:
		return io.ReadAll(from)
	case s.to == toPage:
		return bufio.NewReader(from).ReadBytes('\n')
	}
	text = make([]byte, 4096)
	n, err := from.Read(text)
	if errors.Is(err, io.EOF) { // the command's failure says more
		err = nil
	}
	return text[:n], err
}

func (s *site) request(ctx context.Context, st step) (r result, _ error) {
	method, path, _ := strings.Cut(s.expand(st.line), " ")
	node, client := s.Node(1), s.HTTP(manager)
	host, header := uiAddr, http.Header{}
	switch st.to {
	case toMetrics:
		host = netip.AddrPortFrom(node.Addr, api.MetricsPort).String()
	case toDocker:
		header.Set("Content-Type", "application/json")
		client.Transport = &http.Transport{DisableKeepAlives: true, DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "unix", pkgdocker.ClusterSocket(node.RunDir))
		}}
	default:
		header.Set("Content-Type", "application/x-www-form-urlencoded")
		header.Set("Authorization", "Bearer "+s.variables["code"])
	}
	req, err := http.NewRequestWithContext(ctx, method, "http://"+host+path, strings.NewReader(s.expand(st.input)))
	if err != nil {
		return r, err
	}
	req.Header = header
	res, err := client.Do(req)
	if err != nil {
		return r, err
	}
	defer res.Body.Close()
	r.output, err = st.read(res.Body)
	isFailedView := bytes.HasPrefix(r.output, []byte(`{"error"`))
	if res.StatusCode >= http.StatusBadRequest || isFailedView {
		r.refusal = errors.New(res.Status)
	}
	return r, err
}
