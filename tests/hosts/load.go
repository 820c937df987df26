package main

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"strconv"
	"strings"
	"time"
)

// loadCommand is the argument with which the test starts itself as the client of its machines.
const loadCommand = "load"

// load sends requests to the URLs in turn, each by a new connection: as many as the first argument
// says, or until standard input ends. It prints all failures, and then the number of answers.
func load(args []string) {
	limit, _ := strconv.Atoi(args[0])
	urls := args[1:]
	ended := make(chan struct{})
	if limit == 0 {
		go func() {
			_, _ = io.Copy(io.Discard, os.Stdin)
			close(ended)
		}()
	}
	client := &http.Client{Timeout: time.Minute, Transport: &http.Transport{
		DisableKeepAlives: true,
		TLSClientConfig:   &tls.Config{ServerName: namesHost, InsecureSkipVerify: true}, // the README's part checks certificates
	}}
	answered := 0
	for i := 0; limit == 0 || i < limit; i++ {
		if err := get(client, urls[i%len(urls)]); err != nil {
			fmt.Println(time.Now().Format(time.TimeOnly), err)
		} else {
			answered++
		}
		select {
		case <-ended:
			limit = i
		case <-time.After(10 * time.Millisecond):
		}
	}
	fmt.Println("answered", answered)
}

// namesHost is the host name of the stack "names".
const namesHost = "names.internal"

// portURL is the published port of the docs' example on the machine.
func (m *machine) portURL() string { return "http://" + m.addr + ":8080" }

// get checks that the docs' example answers. Behind a published port, it must see this client's address.
func get(client *http.Client, url string) error {
	request, err := http.NewRequest(http.MethodGet, url, nil)
	if err != nil {
		return err
	}
	want := "RemoteAddr: " + clientAddr + ":"
	if request.URL.Scheme == "https" {
		request.Host, want = namesHost, "RemoteAddr: "
	}
	response, err := client.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err == nil && !strings.Contains(string(text), want) {
		err = fmt.Errorf("%s answers %q", url, text)
	}
	return err
}

// ask sends count requests to the URLs; "0" sends them while f runs. It returns an error if one
// request failed.
func (s *site) ask(ctx context.Context, count string, f func(), urls ...string) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	cmd := s.command(ctx, self, append([]string{loadCommand, count}, urls...)...)
	in, out := io.Pipe()
	var printed strings.Builder
	cmd.Stdin, cmd.Stdout = in, &printed
	if err := cmd.Start(); err != nil {
		return err
	}
	if f != nil {
		f()
	}
	_ = out.Close()
	if err := cmd.Wait(); err != nil {
		return err
	}
	failures, last, _ := strings.Cut("\n"+printed.String(), "\nanswered ")
	if failures != "" || strings.TrimSpace(last) == "0" {
		return errors.New(strings.TrimSpace(printed.String()))
	}
	say("%s requests answered, none failed", strings.TrimSpace(last))
	return nil
}
