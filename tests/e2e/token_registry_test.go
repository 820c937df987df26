package e2e

import (
	"bytes"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	cryptorand "crypto/rand"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"math/big"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"

	"github.com/orch-dev/orch/tests/need"
)

// tokenRegistry is the distribution's registry behind a token server that acts like GitHub's: repositories below
// public/ need no login, and a login that has expired gets no token at all. It has the same address for each engine.
type tokenRegistry struct {
	http.Handler // the registry itself
	signer       jose.Signer
	layer        []byte

	expired atomic.Bool
	limited atomic.Bool  // a manifest's GET is answered with 429
	gets    atomic.Int64 // of manifests, which Docker Hub counts as pulls
}

const registryConfig = `version: 0.1
log: {level: error, accesslog: {disabled: true}}
storage: {filesystem: {rootdirectory: %[1]s/data}}
auth: {token: {realm: "http://%[2]s/token", service: registry, issuer: test, rootcertbundle: %[1]s/token.crt}}
http: {net: unix, addr: %[1]s/socket, relativeurls: true}
`

func startTokenRegistry(t *testing.T, engines ...*ownEngine) *tokenRegistry {
	t.Helper()
	dir := t.TempDir()
	r := &tokenRegistry{signer: newTokenSigner(t, filepath.Join(dir, "token.crt")), layer: newProbeRegistry(t).layer}
	mustDo(t, os.WriteFile(filepath.Join(dir, "config.yaml"), fmt.Appendf(nil, registryConfig, dir, privateRegistryAddr), 0o600))
	server := exec.CommandContext(t.Context(), need.Program(t, "docker-registry"), "serve", filepath.Join(dir, "config.yaml"))
	mustDo(t, server.Start())
	t.Cleanup(func() { _ = server.Wait() }) // reports the signal
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", filepath.Join(dir, "socket"))
	}
	await(t, patience, "the registry listens", func() error {
		_, err := os.Stat(filepath.Join(dir, "socket"))
		return err
	})
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: privateRegistryAddr})
	proxy.Transport = &http.Transport{DialContext: dial}
	r.Handler = proxy
	for _, e := range engines {
		e.serve(t, privateRegistryAddr, r)
	}
	return r
}

// newTokenSigner returns the signer of a token server, and writes its certificate.
func newTokenSigner(t *testing.T, file string) jose.Signer {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), cryptorand.Reader)
	mustDo(t, err)
	template := &x509.Certificate{SerialNumber: big.NewInt(1), NotAfter: time.Now().Add(24 * time.Hour)}
	certificate, err := x509.CreateCertificate(cryptorand.Reader, template, template, &key.PublicKey, key)
	mustDo(t, err)
	mustDo(t, os.WriteFile(file, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certificate}), 0o600))
	options := new(jose.SignerOptions).WithType("JWT").WithHeader("x5c", [][]byte{certificate})
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.ES256, Key: key}, options)
	mustDo(t, err)
	return signer
}

// token returns a token for a repository, or for none.
func (r *tokenRegistry) token(repository string) string {
	signed, _ := r.signer.Sign(fmt.Appendf(nil, `{"iss": "test", "aud": "registry", "exp": %d,
		"access": [{"type": "repository", "name": %q, "actions": ["pull", "push"]}]}`, time.Now().Add(time.Minute).Unix(), repository))
	token, _ := signed.CompactSerialize() // the registry refuses a broken one
	return token
}

func (r *tokenRegistry) ServeHTTP(w http.ResponseWriter, req *http.Request) {
	refuse := func(status int, code, message string) {
		w.Header().Set("Content-Type", "application/json")
		w.WriteHeader(status)
		fmt.Fprintf(w, `{"errors": [{"code": %q, "message": %q}]}`, code, message)
	}
	if req.URL.Path == "/token" {
		_, password, _ := req.BasicAuth()
		password += req.PostFormValue("password") // containerd uses OAuth
		hasLogin := password != ""
		repository := strings.TrimSuffix(strings.TrimPrefix(req.FormValue("scope"), "repository:"), ":pull")
		if hasLogin && (r.expired.Load() || password != registryPassword) {
			refuse(http.StatusForbidden, "DENIED", "denied")
			return
		}
		if !hasLogin && !strings.HasPrefix(repository, "public/") {
			repository = ""
		}
		_ = json.NewEncoder(w).Encode(map[string]string{"access_token": r.token(repository)})
		return
	}
	if req.Method == http.MethodGet && strings.Contains(req.URL.Path, "/manifests/") && req.Header.Get("Authorization") != "" {
		r.gets.Add(1)
		if r.limited.Load() {
			refuse(http.StatusTooManyRequests, "TOOMANYREQUESTS", "You have reached your pull rate limit.")
			return
		}
	}
	r.Handler.ServeHTTP(w, req)
}

// manifestForm has the media types of a manifest, its configuration and its layer.
type manifestForm struct{ manifest, config, layer string }

var (
	dockerForm = manifestForm{dockerMediaType + "distribution.manifest.v2+json", dockerMediaType + "container.image.v1+json", dockerMediaType + "image.rootfs.diff.tar"}
	ociForm    = manifestForm{"application/vnd.oci.image.manifest.v1+json", "application/vnd.oci.image.config.v1+json", "application/vnd.oci.image.layer.v1.tar"}
)

// pushedImage is an image of the probe in a tokenRegistry.
type pushedImage struct{ name, digest string }

// push stores an image of the probe under REPOSITORY:TAG. Its configuration claims an architecture.
func (r *tokenRegistry) push(t *testing.T, name, arch string, form manifestForm) pushedImage {
	t.Helper()
	image := privateRegistryAddr + "/" + name
	repository, tag, _ := strings.Cut(name, ":")
	send := func(method, target, kind string, content []byte) http.Header {
		req, res := httptest.NewRequestWithContext(t.Context(), method, target, bytes.NewReader(content)), httptest.NewRecorder()
		req.Header.Set("Authorization", "Bearer "+r.token(repository))
		req.Header.Set("Content-Type", kind)
		if r.Handler.ServeHTTP(res, req); res.Code >= http.StatusMultipleChoices {
			t.Fatalf("%s %s: %d %s", method, target, res.Code, res.Body)
		}
		return res.Header()
	}
	config := fmt.Appendf(nil, `{"architecture": %q, "os": "linux", "config": {"Entrypoint": ["/probe"], "Labels": {"name": %q}},
		"rootfs": {"type": "layers", "diff_ids": [%q]}}`, arch, image, contentDigest(r.layer))
	for _, blob := range [][]byte{r.layer, config} {
		upload := send(http.MethodPost, "/v2/"+repository+"/blobs/uploads/", "", nil).Get("Location")
		send(http.MethodPut, upload+"&digest="+contentDigest(blob), "application/octet-stream", blob)
	}
	manifest := fmt.Appendf(nil, `{"schemaVersion": 2, "mediaType": %q, "config": {"mediaType": %q, "size": %d, "digest": %q},
		"layers": [{"mediaType": %q, "size": %d, "digest": %q}]}`,
		form.manifest, form.config, len(config), contentDigest(config), form.layer, len(r.layer), contentDigest(r.layer))
	send(http.MethodPut, "/v2/"+repository+"/manifests/"+tag, form.manifest, manifest)
	return pushedImage{image, contentDigest(manifest)}
}

// logIn gives a cluster's commands the login of the private registries, as GitLab's pipelines get theirs.
func (c *cluster) logIn() {
	login := base64.StdEncoding.EncodeToString([]byte(registryUser + ":" + registryPassword))
	c.Setenv("DOCKER_AUTH_CONFIG", fmt.Sprintf(`{"auths": {%q: {"auth": %q}}}`, privateRegistryAddr, login))
}
