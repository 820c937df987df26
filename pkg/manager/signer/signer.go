// Package signer requests certificates from an external CA, by the protocol of cfssl's endpoint
// "sign", over mutual TLS. Docker Swarm uses the same protocol.
package signer

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"
	"unicode"

	"github.com/orch-dev/orch/pkg/api"
)

const (
	// timeout limits one request.
	timeout = 8 * time.Second
	// maxAnswer limits an answer, in bytes, and maxQuote its part in an error message.
	maxAnswer = 1 << 20
	maxQuote  = 300
)

// Request is a certificate request.
type Request struct {
	CSR []byte // PKCS #10, DER
	// CommonName and Hosts (with URIs) replace the names in CSR.
	CommonName string
	Hosts      []string
}

// Sign requests a certificate (DER) from the CA. The server's certificate must be issued by one of
// ca.Roots; without these, by authority or a CA that this machine trusts. own is the client's
// certificate, nil for none.
func Sign(ctx context.Context, ca *api.ExternalCA, authority []byte, own *tls.Certificate, req Request) ([]byte, error) {
	certificate, err := sign(ctx, ca, authority, own, req)
	if err != nil {
		return nil, api.Errorf(api.CodeUnavailable, "the external CA at %s: %v", ca.URL, err)
	}
	return certificate, nil
}

func sign(ctx context.Context, ca *api.ExternalCA, authority []byte, own *tls.Certificate, req Request) ([]byte, error) {
	roots, err := trusted(ca, authority)
	if err != nil {
		return nil, err
	}
	config := &tls.Config{MinVersion: tls.VersionTLS12, RootCAs: roots}
	if own != nil {
		// Ignore the authorities that the server lists, which may be incomplete.
		config.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return own, nil }
	}
	transport := &http.Transport{TLSClientConfig: config, Proxy: http.ProxyFromEnvironment, DisableKeepAlives: true}
	client := &http.Client{Transport: transport, Timeout: timeout, CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}

	body, err := json.Marshal(signRequest{
		Hosts: req.Hosts, Profile: ca.Profile, Subject: subject{CN: req.CommonName},
		Request: string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE REQUEST", Bytes: req.CSR})),
	})
	if err != nil {
		return nil, err
	}
	post, err := http.NewRequestWithContext(ctx, http.MethodPost, ca.URL, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	post.Header.Set("Content-Type", "application/json")
	res, err := client.Do(post)
	if err != nil {
		return nil, explain(err)
	}
	defer res.Body.Close()
	data, err := io.ReadAll(io.LimitReader(res.Body, maxAnswer))
	if err != nil {
		return nil, fmt.Errorf("read its answer: %w", err)
	}
	return read(res.Status, data)
}

// trusted returns the CAs for the server's certificate.
func trusted(ca *api.ExternalCA, authority []byte) (*x509.CertPool, error) {
	pool, ders := x509.NewCertPool(), ca.Roots
	if len(ders) == 0 {
		if system, err := x509.SystemCertPool(); err == nil {
			pool = system
		}
		ders = [][]byte{authority}
	}
	for _, der := range ders {
		cert, err := x509.ParseCertificate(der)
		if err != nil {
			return nil, fmt.Errorf("read the CA certificate for the server: %w", err)
		}
		pool.AddCert(cert)
	}
	return pool, nil
}

// signRequest and answer are the messages of cfssl.
type signRequest struct {
	Hosts   []string `json:"hosts"`
	Request string   `json:"certificate_request"`
	Subject subject  `json:"subject"`
	Profile string   `json:"profile,omitempty"`
}

type subject struct {
	CN string `json:"CN"`
}

type answer struct {
	Success bool `json:"success"`
	Result  struct {
		Certificate string `json:"certificate"` // PEM
	} `json:"result"`
	Errors []struct {
		Code    int    `json:"code"`
		Message string `json:"message"`
	} `json:"errors"`
}

func read(status string, data []byte) ([]byte, error) {
	var a answer
	if err := json.Unmarshal(data, &a); err != nil {
		return nil, fmt.Errorf("it does not answer like cfssl: %s: %q", status, quote(data))
	}
	if !a.Success {
		var why []string
		for _, e := range a.Errors {
			why = append(why, fmt.Sprintf("%s (%d)", e.Message, e.Code))
		}
		if len(why) == 0 {
			return nil, fmt.Errorf("it refuses to sign without a reason (%s)", status)
		}
		return nil, fmt.Errorf("it refuses to sign (%s): %s", status, quote([]byte(strings.Join(why, "; "))))
	}
	block, _ := pem.Decode([]byte(a.Result.Certificate))
	if block == nil || block.Type != "CERTIFICATE" {
		return nil, errors.New("its answer has no certificate")
	}
	return block.Bytes, nil
}

// quote returns the start of an answer as one line, safe for a terminal.
func quote(data []byte) string {
	text := string(data[:min(len(data), maxQuote)])
	text = strings.Map(func(r rune) rune {
		if unicode.IsControl(r) {
			return ' '
		}
		return r
	}, strings.ToValidUTF8(text, ""))
	if len(data) > maxQuote {
		text += "..."
	}
	return text
}

// explain adds a plain description to an error of TLS.
func explain(err error) error {
	var authority x509.UnknownAuthorityError
	switch {
	case errors.As(err, &authority):
		return fmt.Errorf("the server's certificate is not trusted (name its CA with cacert=FILE): %w", err)
	case strings.Contains(err.Error(), "remote error: tls"):
		return fmt.Errorf("it does not accept the manager's certificate: %w", err)
	}
	return err
}
