// Command probe is what the end-to-end tests run in containers: it says who it
// is and whom it sees, and does from inside a task what a test asks for.
//
//	probe          serves HTTP and UDP, on port 8080 if PORT does not say another
//	probe check    checks the server in this container
//	probe job      prints that the work is done, and exits
//	probe job DIR  also writes a file with the task's name to DIR
//	probe count N  prints the numbers up to N; without N it also serves
//	probe talk N   prints N lines at once, and idles
//	probe clock    keeps printing the time
//	probe get U    calls the URL U once, and exits
//	probe docker P prints the answer of /tmp/docker.sock for the path P
//	probe flaky    serves, and refuses, hangs or fails when it is told to
//	probe hold F   writes to the file F as long as it runs
//	probe save U F calls the URL U after SIGTERM, and writes the answer to the file F
//
// It ends at once when it is told to, without caring for open connections, so
// that what loses nothing then is orch's doing; or slowly, see STOP_TIME.
package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"os/signal"
	"path/filepath"
	"sync/atomic"
	"syscall"
	"time"
)

// Environment variables.
const (
	envHost    = "LISTEN"     // host on whose address the server listens; empty: all addresses
	envPort    = "PORT"       // port of the server
	envVersion = "VERSION"    // reported version
	envDelay   = "START_TIME" // delay before the server starts
	envWarm    = "WARM_TIME"  // how long after its start the server is not healthy
	envData    = "DATA"       // file of /note
	envStop    = "STOP_TIME"  // how long it serves after SIGTERM
	envLock    = "LOCK"       // file that the server locks, like a database; it fails if another has the lock
	envTally   = "TALLY"      // files that the server keeps writing to, separated by commas
	envRelay   = "RELAY"      // Unix socket that the server offers at relayAddr
	envNeeds   = "NEEDS"      // address without which the server exits at its start
)

// sick is a version that never becomes healthy.
const sick = "sick"

// failing is a version that is healthy, and answers /whoami with the status 500.
const failing = "failing"

func main() {
	run := serve
	if len(os.Args) > 1 {
		switch os.Args[1] {
		case "check":
			run = check
		case "clock":
			run = clock
		case "count":
			run = count
		case "docker":
			run = askDocker
		case "flaky":
			run = flaky
		case "get":
			run = get
		case "hold":
			run = hold
		case "hook":
			run = hook
		case "job":
			run = job
		case "echo":
			run = echo
		case "save":
			run = save
		case "talk":
			run = talk
		case "work":
			run = work
		}
	}
	if err := run(); err != nil {
		fmt.Fprintln(os.Stderr, "probe:", err)
		os.Exit(1)
	}
}

// on returns the host's address with the server's port.
func on(host string) string { return net.JoinHostPort(host, cmp.Or(os.Getenv(envPort), "8080")) }

// check asks the task's own server for its health, and those of the hosts in the arguments.
func check() error {
	for _, host := range append([]string{"127.0.0.1"}, os.Args[2:]...) {
		if err := checkHost(host); err != nil {
			return err
		}
	}
	return nil
}

func checkHost(host string) error {
	resp, err := (&http.Client{Timeout: 5 * time.Second}).Get("http://" + on(host) + "/health")
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return errors.New(resp.Status)
	}
	return nil
}

func job() error {
	if len(os.Args) > 2 {
		hostname, err := os.Hostname()
		if err == nil {
			err = os.WriteFile(filepath.Join(os.Args[2], hostname), []byte("done"), 0o644)
		}
		if err != nil {
			return err
		}
	}
	_, err := fmt.Println("the work is done")
	return err
}

// echo copies its input to its output, and fails.
func echo() error {
	if _, err := io.Copy(os.Stdout, os.Stdin); err != nil {
		return err
	}
	return errors.New("the input has ended")
}

// lock locks a file until the process ends. An empty path locks nothing.
func lock(path string) error {
	if path == "" {
		return nil
	}
	fd, err := syscall.Open(path, syscall.O_CREAT|syscall.O_RDWR, 0o644)
	if err == nil {
		err = syscall.Flock(fd, syscall.LOCK_EX|syscall.LOCK_NB)
	}
	if err != nil {
		return fmt.Errorf("lock %s: %w", path, err)
	}
	return nil
}

func serve() error {
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, syscall.SIGTERM, os.Interrupt)
	server := &http.Server{Protocols: new(http.Protocols)}
	server.Protocols.SetHTTP1(true)
	server.Protocols.SetUnencryptedHTTP2(true) // for gRPC
	go func() {
		<-signals
		if stop, err := time.ParseDuration(os.Getenv(envStop)); err == nil {
			time.Sleep(stop)
			_ = server.Shutdown(context.Background())
		}
		os.Exit(0)
	}()
	if delay, err := time.ParseDuration(os.Getenv(envDelay)); err == nil {
		time.Sleep(delay)
	}
	if addr := os.Getenv(envNeeds); addr != "" {
		conn, err := net.DialTimeout("tcp", addr, 2*time.Second)
		if err != nil {
			return err
		}
		_ = conn.Close()
	}
	if err := lock(os.Getenv(envLock)); err != nil {
		return err
	}
	hostname, err := os.Hostname()
	if err != nil {
		return err
	}
	p := &probe{replica: hostname, version: cmp.Or(os.Getenv(envVersion), "unknown")}
	if warm, err := time.ParseDuration(os.Getenv(envWarm)); err == nil {
		p.sick.Store(true)
		time.AfterFunc(warm, func() { p.sick.Store(false) })
	}
	packets, err := net.ListenPacket("udp", on(os.Getenv(envHost)))
	if err != nil {
		return err
	}
	listener, err := net.Listen("tcp", on(os.Getenv(envHost)))
	if err != nil {
		return err
	}
	slog.Info("serving", "replica", p.replica, "version", p.version)
	failed := make(chan error, 4)
	if p.tally, err = startTally(os.Getenv(envTally), failed); err != nil {
		return err
	}
	if socket := os.Getenv(envRelay); socket != "" {
		go func() { failed <- relay(socket) }()
	}
	go func() { failed <- p.echo(packets) }()
	server.Handler = p.handler()
	go func() {
		if err := server.Serve(listener); !errors.Is(err, http.ErrServerClosed) {
			failed <- err
		}
	}()
	return <-failed
}

type probe struct {
	replica, version string
	sick             atomic.Bool
	tally            *tally
}

func (p *probe) handler() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /health", func(w http.ResponseWriter, _ *http.Request) {
		if p.version == sick || p.sick.Load() {
			http.Error(w, "not well", http.StatusServiceUnavailable)
		}
	})
	mux.HandleFunc("GET /whoami", p.whoami)
	mux.HandleFunc("GET /think", p.think)
	mux.HandleFunc("GET /resolve", resolve)
	mux.HandleFunc("GET /fetch", fetch)
	mux.HandleFunc("GET /bytes", p.bytes)
	mux.HandleFunc("GET /drip", p.drip)
	mux.HandleFunc("GET /chat", chat)
	mux.HandleFunc("GET /interface", networkInterface)
	mux.HandleFunc("GET /environment", func(w http.ResponseWriter, _ *http.Request) { answer(w, os.Environ()) })
	mux.Handle("GET /tally", p.tally)
	mux.HandleFunc("GET /note", readNote)
	mux.HandleFunc("POST /note", writeNote)
	mux.HandleFunc("POST /repeat", repeat)
	mux.HandleFunc("POST /probe.Probe/Repeat", repeatMessage)
	mux.HandleFunc("POST /exit", exit)
	mux.HandleFunc("POST /eat", eat)
	mux.HandleFunc("POST /sicken", func(http.ResponseWriter, *http.Request) { p.sick.Store(true) })
	return mux
}

func answer(w http.ResponseWriter, value any) {
	w.Header().Set("Content-Type", "application/json")
	if err := json.NewEncoder(w).Encode(value); err != nil {
		slog.Debug("answer not sent", "err", err)
	}
}

// identity names the replica that answers and the client that it sees.
type identity struct {
	Replica string `json:"replica"`
	Version string `json:"version"`
	Client  string `json:"client"`
}

func (p *probe) identity(remote string) identity {
	host, _, err := net.SplitHostPort(remote)
	if err != nil {
		host = remote
	}
	return identity{Replica: p.replica, Version: p.version, Client: host}
}

func (p *probe) whoami(w http.ResponseWriter, r *http.Request) {
	if p.version == failing {
		w.WriteHeader(http.StatusInternalServerError)
	}
	answer(w, p.identity(r.RemoteAddr))
}

// think answers like whoami after a pause without any packet on the connection.
func (p *probe) think(w http.ResponseWriter, r *http.Request) {
	if d, err := time.ParseDuration(r.FormValue("for")); err == nil {
		time.Sleep(d)
	}
	p.whoami(w, r)
}

// echo answers each datagram with the replica's and the client's identity.
func (p *probe) echo(packets net.PacketConn) error {
	for buffer := make([]byte, 64<<10); ; {
		_, from, err := packets.ReadFrom(buffer)
		if err != nil {
			return err
		}
		text, err := json.Marshal(p.identity(from.String()))
		if err != nil {
			return err
		}
		if _, err := packets.WriteTo(text, from); err != nil {
			slog.Info("datagram not answered", "to", from, "err", err)
		}
	}
}

// resolve looks up a name with the container's resolver configuration.
func resolve(w http.ResponseWriter, r *http.Request) {
	ctx, cancel := context.WithTimeout(r.Context(), 10*time.Second)
	defer cancel()
	start := time.Now()
	lookUp := net.DefaultResolver.LookupHost
	if net.ParseIP(r.FormValue("name")) != nil {
		lookUp = net.DefaultResolver.LookupAddr
	}
	addrs, err := lookUp(ctx, r.FormValue("name"))
	result := struct {
		Addrs    []string      `json:"addrs"`
		NotFound bool          `json:"notFound"`
		Error    string        `json:"error"`
		Took     time.Duration `json:"took"`
	}{Addrs: addrs, Took: time.Since(start)}
	if err != nil {
		var problem *net.DNSError
		result.NotFound = errors.As(err, &problem) && problem.IsNotFound
		result.Error = err.Error()
	}
	answer(w, result)
}

// fetch requests a URL from inside the task.
func fetch(w http.ResponseWriter, r *http.Request) {
	client := http.Client{Timeout: 15 * time.Second, Transport: &http.Transport{DisableKeepAlives: true}}
	resp, err := client.Get(r.FormValue("url"))
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadGateway)
		return
	}
	defer resp.Body.Close()
	w.WriteHeader(resp.StatusCode)
	_, _ = io.Copy(w, resp.Body)
}

func exit(_ http.ResponseWriter, r *http.Request) {
	code := 0
	_, _ = fmt.Sscan(r.FormValue("code"), &code)
	os.Exit(code)
}

// eat allocates memory until the kernel kills the task.
func eat(http.ResponseWriter, *http.Request) {
	const bite, page = 1 << 20, 4096
	for eaten := [][]byte{}; ; {
		b := make([]byte, bite)
		for i := 0; i < bite; i += page {
			b[i] = 1
		}
		eaten = append(eaten, b)
	}
}

// networkInterface describes the task's network interface.
func networkInterface(w http.ResponseWriter, _ *http.Request) {
	device, err := net.InterfaceByName("eth0")
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	var addrs []string
	list, err := device.Addrs()
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	for _, addr := range list {
		addrs = append(addrs, addr.String())
	}
	answer(w, struct {
		MTU   int      `json:"mtu"`
		Addrs []string `json:"addrs"`
	}{device.MTU, addrs})
}

// readNote and writeNote access a text in a file. The file is replaced atomically.
func readNote(w http.ResponseWriter, _ *http.Request) {
	text, err := os.ReadFile(os.Getenv(envData))
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	_, _ = w.Write(text)
}

func writeNote(w http.ResponseWriter, r *http.Request) {
	file := os.Getenv(envData)
	err := os.WriteFile(file+".new", []byte(r.FormValue("text")), 0o644)
	if err == nil {
		err = os.Rename(file+".new", file)
	}
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
	}
}

// repeat answers with what a proxy has forwarded.
func repeat(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	answer(w, map[string]string{"body": string(body), "forwardedFor": r.Header.Get("X-Forwarded-For")})
}

// repeatMessage is a gRPC method that returns its argument. The gRPC library would slow down each health check.
func repeatMessage(w http.ResponseWriter, r *http.Request) {
	message, err := io.ReadAll(r.Body)
	if err != nil || r.ProtoMajor != 2 {
		http.Error(w, "no message by HTTP/2", http.StatusBadRequest)
		return
	}
	w.Header().Set("Content-Type", "application/grpc")
	w.Header().Set("Trailer", "Grpc-Status")
	_, _ = w.Write(message)
	w.Header().Set("Grpc-Status", "0")
}
