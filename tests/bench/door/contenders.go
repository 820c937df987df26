package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/orch-dev/orch/pkg/net/netdev"
	"github.com/orch-dev/orch/tests/bench/figures"
)

// host is the name that clients ask for.
const host = "app.bench.example"

const upstreamPort = 9000

// contender is a proxy with one route to the upstream server, or that server.
type contender struct {
	name        string
	machine     netip.Addr
	http, https int // ports
	start       func(*bench, contender) (*exec.Cmd, error)
}

var (
	nginx    = contender{"nginx", proxiesAddr, 8001, 8401, startNginx}
	caddy    = contender{"Caddy", proxiesAddr, 8002, 8402, startCaddy}
	traefik  = contender{"Traefik", proxiesAddr, 8004, 8404, startTraefik}
	released = contender{releasedCommit, proxiesAddr, 8005, 8405, startReleased}
	orch     = contender{"orch", proxiesAddr, 8003, 8403, startDoor}

	// helloServer is the upstream server for small requests.
	helloServer = contender{"upstream", upstreamAddr, upstreamPort, upstreamPort, startHello}
)

// findContenders returns the available proxies, the front door last. Distributions have no package of Traefik.
func (b *bench) findContenders(out *figures.Report) []contender {
	all := []contender{nginx, caddy}
	if traefikProgram() == "" {
		fmt.Fprintln(out, "Traefik is left out, because it is not installed. Put it in PATH, or run: micromamba create -p", traefikDir, "-c conda-forge traefik")
		out.Refuse("Traefik is left out")
	} else {
		all = append(all, traefik)
	}
	if _, err := os.Stat(releasedProgram(b.dir)); err != nil {
		fmt.Fprintln(out, "The released front door is left out, because the history lacks", releasedCommit+". Run: git fetch --unshallow")
		out.Refuse("the released front door is left out")
		return append(all, orch)
	}
	return append(all, released, orch)
}

// traefikDir is where packaging/deps.sh installs Traefik.
const traefikDir = "/var/cache/orch-tests/traefik"

// traefikProgram returns the path of Traefik, or "".
func traefikProgram() string {
	for _, name := range []string{"traefik", traefikDir + "/bin/traefik"} {
		if path, err := exec.LookPath(name); err == nil {
			return path
		}
	}
	return ""
}

func (c contender) address(port int) string { return fmt.Sprintf("%s:%d", c.machine, port) }

// running is a contender's process.
type running struct {
	contender
	*exec.Cmd
	log string
}

func (r *running) pid() int { return r.Process.Pid }

// stop ends the process.
func (r *running) stop() {
	_ = r.Process.Kill() // fails only if the process has ended
	_ = r.Wait()         // a killed process has an error
}

// startAll starts an upstream server and all contenders. stop ends them.
func (b *bench) startAll(ctx context.Context, upstream contender) (all []*running, stop func(), err error) {
	var started []*running
	stop = func() {
		for _, r := range started {
			r.stop()
		}
	}
	defer func() {
		if err != nil {
			stop()
		}
	}()
	for _, c := range append([]contender{upstream}, b.contenders...) {
		r, err := b.launch(ctx, c)
		if err != nil {
			return nil, stop, fmt.Errorf("start %s: %w", c.name, err)
		}
		started = append(started, r)
	}
	for _, c := range b.contenders { // Traefik listens before it has read its routes
		if err := await(ctx, func() error { return oneRequest(ctx, c, b.tls) }); err != nil {
			return nil, stop, fmt.Errorf("start %s: %w", c.name, err)
		}
	}
	return started[1:], stop, nil
}

// launch starts a contender and waits until its ports accept connections.
func (b *bench) launch(ctx context.Context, c contender) (*running, error) {
	cmd, err := c.start(b, c)
	if err != nil {
		return nil, err
	}
	r := &running{c, cmd, filepath.Join(b.dir, c.name+".log")}
	log, err := os.Create(r.log)
	if err != nil {
		return nil, err
	}
	defer log.Close()
	cmd.Stderr = log // access logs go to the standard output, which is /dev/null
	cmd.Dir = b.dir
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := netdev.Do(b.network[c.machine], cmd.Start); err != nil {
		return nil, err
	}
	if err := errors.Join(waitPort(ctx, c.address(c.http)), waitPort(ctx, c.address(c.https))); err != nil {
		r.stop()
		text, _ := os.ReadFile(r.log)
		return nil, fmt.Errorf("%w: %s", err, strings.TrimSpace(string(text)))
	}
	return r, nil
}

func waitPort(ctx context.Context, address string) error {
	return await(ctx, func() error {
		conn, err := net.Dial("tcp", address)
		if err != nil {
			return err
		}
		return conn.Close()
	})
}

// await repeats an attempt until it succeeds, at most for the time of patience.
func await(ctx context.Context, attempt func() error) error {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	for {
		err := attempt()
		if err == nil {
			return nil
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("no answer: %w", err)
		case <-time.After(10 * time.Millisecond):
		}
	}
}

// file writes a file into the directory of the run, where all contenders start.
func (b *bench) file(name string, content []byte) error {
	return os.WriteFile(filepath.Join(b.dir, name), content, 0o600)
}

// nginxConfig has one process, so that its CPU time is the server's.
const nginxConfig = `daemon off;
master_process off;
pid %[1]s.pid;
events { worker_connections %[2]d; }
http {
    client_body_temp_path body;
    proxy_temp_path proxy;
    fastcgi_temp_path fastcgi;
    uwsgi_temp_path uwsgi;
    scgi_temp_path scgi;
    keepalive_requests 1000000000;
    keepalive_timeout 10m;
    %[3]s
}
`

func (b *bench) nginx(name, servers string) (*exec.Cmd, error) {
	config := fmt.Appendf(nil, nginxConfig, name, b.open+1000, servers)
	return exec.Command("nginx", "-p", b.dir, "-e", name+"-error.log", "-c", name+".conf"), b.file(name+".conf", config)
}

func startHello(b *bench, c contender) (*exec.Cmd, error) {
	return b.nginx(c.name, fmt.Sprintf(`access_log off;
    server {
        listen %s backlog=4096;
        location / { return 200 "hello\n"; }
    }`, c.address(c.http)))
}

func startNginx(b *bench, c contender) (*exec.Cmd, error) {
	return b.nginx(c.name, fmt.Sprintf(`access_log /dev/null combined buffer=64k;
    upstream app {
        server %s:%d;
        keepalive 64;
        keepalive_requests 1000000000;
    }
    server {
        listen %s backlog=4096;
        listen %s ssl http2 backlog=4096;
        server_name %s;
        ssl_certificate certificate.pem;
        ssl_certificate_key key.pem;
        ssl_protocols TLSv1.2 TLSv1.3;
        location / {
            proxy_pass http://app;
            proxy_http_version 1.1;
            proxy_request_buffering off; # like the others, without files for large bodies
            proxy_max_temp_file_size 0;
            proxy_set_header Connection "";
            proxy_set_header Host $http_host;
            proxy_set_header X-Forwarded-For $remote_addr;
            proxy_set_header X-Forwarded-Host $http_host;
            proxy_set_header X-Forwarded-Proto $scheme;
        }
    }`, upstreamAddr, upstreamPort, c.address(c.http), c.address(c.https), host))
}

func startCaddy(b *bench, c contender) (*exec.Cmd, error) {
	config := fmt.Appendf(nil, `{
	admin off
	auto_https off
	default_bind %[1]s
	storage file_system caddy
}
(app) {
	log {
		output stdout
	}
	reverse_proxy %[5]s:%[6]d
}
http://%[2]s:%[3]d {
	import app
}
https://%[2]s:%[4]d {
	tls certificate.pem key.pem
	import app
}
`, c.machine, host, c.http, c.https, upstreamAddr, upstreamPort)
	cmd := exec.Command("caddy", "run", "--config", "Caddyfile", "--adapter", "caddyfile")
	cmd.Env = append(os.Environ(), "HOME="+b.dir, "XDG_DATA_HOME="+b.dir, "XDG_CONFIG_HOME="+b.dir)
	return cmd, b.file("Caddyfile", config)
}

func startTraefik(b *bench, c contender) (*exec.Cmd, error) {
	routes := fmt.Appendf(nil, `http:
  routers:
    plain: {entryPoints: [web], rule: 'Host("%[1]s")', service: app}
    secure: {entryPoints: [websecure], rule: 'Host("%[1]s")', service: app, tls: {}}
  services:
    app: {loadBalancer: {servers: [{url: "http://%[2]s:%[3]d"}]}}
tls:
  certificates: [{certFile: certificate.pem, keyFile: key.pem}]
`, host, upstreamAddr, upstreamPort)
	config := fmt.Appendf(nil, `global: {checkNewVersion: false, sendAnonymousUsage: false}
accessLog: {}
entryPoints:
  web: {address: "%s"}
  websecure: {address: "%s"}
providers:
  file: {filename: traefik-routes.yaml, watch: false}
`, c.address(c.http), c.address(c.https))
	return exec.Command(traefikProgram(), "--configFile=traefik.yaml"), errors.Join(b.file("traefik.yaml", config), b.file("traefik-routes.yaml", routes))
}
