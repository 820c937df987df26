package rpc

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"net/http"
	"slices"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
)

// proofHeader has the fingerprints of the caller's api.Proof in a forwarded request. The manager that forwards may
// not know yet that this certificate no longer counts.
const proofHeader = "Orch-Proof"

type proofKey struct{}

// ProofOf returns the certificate with which the caller has authenticated. It is zero for a local caller.
func ProofOf(ctx context.Context) api.Proof {
	proof, _ := ctx.Value(proofKey{}).(api.Proof)
	return proof
}

// proofIn describes the peer's verified certificate. It is zero if the peer has shown none.
func proofIn(state *tls.ConnectionState) api.Proof {
	if len(state.VerifiedChains) == 0 {
		return api.Proof{}
	}
	chain := slices.MinFunc(state.VerifiedChains, func(a, b []*x509.Certificate) int { return len(a) - len(b) })
	last := len(chain) - 1
	return api.Proof{
		Certificate: api.FingerprintOf(chain[0].Raw),
		Signer:      api.FingerprintOf(chain[min(1, last)].RawSubjectPublicKeyInfo),
		Root:        api.FingerprintOf(chain[last].RawSubjectPublicKeyInfo),
	}
}

// setProof passes the caller's proof on to the next manager.
func setProof(ctx context.Context, h http.Header) {
	h.Del(proofHeader)
	if p := ProofOf(ctx); p != (api.Proof{}) {
		h.Set(proofHeader, string(p.Certificate)+" "+string(p.Signer)+" "+string(p.Root))
	}
}

// forwardedProof returns the proof that a manager has passed on.
func forwardedProof(r *http.Request) (_ api.Proof, found bool) {
	if peerOf(r).Role != api.RoleManager {
		return api.Proof{}, false
	}
	certificate, keys, _ := strings.Cut(r.Header.Get(proofHeader), " ")
	signer, root, found := strings.Cut(keys, " ")
	return api.Proof{Certificate: api.Fingerprint(certificate), Signer: api.Fingerprint(signer), Root: api.Fingerprint(root)}, found
}

// checkForwarded refuses a forwarded call whose caller's certificate no longer counts. Otherwise it returns the
// request with the caller's proof, and a writer that fails as soon as the certificate no longer counts.
func (s *Security) checkForwarded(w http.ResponseWriter, r *http.Request, caller Caller) (http.ResponseWriter, *http.Request, error) {
	proof, found := forwardedProof(r)
	if !found {
		return w, r, nil
	}
	if s.distrusts(proof) {
		return w, r, distrusted(caller.Role)
	}
	checked := &checkedWriter{ResponseWriter: w, sec: s, proof: proof}
	return checked, r.WithContext(context.WithValue(r.Context(), proofKey{}, proof)), nil
}

// checkedWriter fails once the cluster distrusts the caller's certificate. So a forwarded call that is already running
// gets no new secrets.
type checkedWriter struct {
	http.ResponseWriter
	sec   *Security
	proof api.Proof
}

func (w *checkedWriter) Write(b []byte) (int, error) {
	if w.sec.distrusts(w.proof) {
		return 0, errDistrusted
	}
	return w.ResponseWriter.Write(b)
}

// Flush implements http.Flusher, which streams need.
func (w *checkedWriter) Flush() { _ = http.NewResponseController(w.ResponseWriter).Flush() }

// Unwrap is for http.ResponseController.
func (w *checkedWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }
