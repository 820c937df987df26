package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/orch-dev/orch/tests/mirrors/gate/wire"
)

// answerLimit is how long a boot or a request may take.
const answerLimit = 10 * time.Minute

// agent sends requests to the agent in a machine, several at a time.
type agent struct {
	port io.ReadWriteCloser
	gone chan struct{} // closed when the machine is off

	mu      sync.Mutex
	lastID  int
	waiting map[int]chan wire.Response
}

// awaitAgent waits until a machine has booted. The port is closed when the machine is off.
func awaitAgent(ctx context.Context, port io.ReadWriteCloser) (*agent, error) {
	booted := make(chan wire.Response, 1)
	a := &agent{port: port, gone: make(chan struct{}), waiting: map[int]chan wire.Response{0: booted}}
	go a.receive()
	_, err := a.await(ctx, booted)
	return a, err
}

func (a *agent) receive() {
	defer close(a.gone)
	defer a.port.Close()
	for in := json.NewDecoder(a.port); ; {
		var response wire.Response
		if in.Decode(&response) != nil {
			return
		}
		a.mu.Lock()
		if waiting, ok := a.waiting[response.ID]; ok {
			waiting <- response
			delete(a.waiting, response.ID)
		}
		a.mu.Unlock()
	}
}

func (a *agent) await(ctx context.Context, answered <-chan wire.Response) (response wire.Response, _ error) {
	select {
	case response = <-answered:
		if response.Error != "" {
			return response, errors.New(response.Error)
		}
		return response, nil
	case <-a.gone:
		return response, errors.New("the machine is off")
	case <-time.After(answerLimit):
		return response, fmt.Errorf("no answer in %s", answerLimit)
	case <-ctx.Done():
		return response, context.Cause(ctx)
	}
}

func (a *agent) ask(ctx context.Context, request wire.Request) (wire.Response, error) {
	answered := make(chan wire.Response, 1)
	a.mu.Lock()
	a.lastID++
	request.ID, a.waiting[a.lastID] = a.lastID, answered
	err := json.NewEncoder(a.port).Encode(request)
	a.mu.Unlock()
	if err != nil {
		return wire.Response{}, err
	}
	return a.await(ctx, answered)
}

// output runs a shell script and returns its output. The script stops at the first command that fails.
func (a *agent) output(ctx context.Context, format string, args ...any) (string, error) {
	script := fmt.Sprintf(format, args...)
	response, err := a.ask(ctx, wire.Request{Command: script})
	if err != nil {
		return "", fmt.Errorf("%s: %w", script, err)
	}
	return response.Output, nil
}

// do is output without the output.
func (a *agent) do(ctx context.Context, format string, args ...any) error {
	_, err := a.output(ctx, format, args...)
	return err
}

func (a *agent) read(ctx context.Context, file string) (string, error) {
	response, err := a.ask(ctx, wire.Request{File: file})
	if err != nil {
		return "", fmt.Errorf("read %s: %w", file, err)
	}
	return response.Output, nil
}
