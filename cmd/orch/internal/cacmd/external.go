package cacmd

import (
	"encoding/pem"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/input"
	"github.com/orch-dev/orch/pkg/pki"
)

// ExternalCA holds the flags that name a certificate authority outside of the cluster.
type ExternalCA struct{ ca, cert string }

// Define adds the flags.
func (e *ExternalCA) Define(cmd *cobra.Command) {
	cmd.Flags().StringVar(&e.ca, "external-ca", "", "external CA with cfssl's API: `URL`, or url=URL[,cacert=FILE][,profile=NAME]")
	cmd.Flags().StringVar(&e.cert, "ca-cert", "", "`file` with the certificate of --external-ca (PEM)")
}

// Authority returns the authority that the flags name, nil without flags.
func (e *ExternalCA) Authority() (*api.Authority, error) {
	switch {
	case e.ca == "" && e.cert == "":
		return nil, nil
	case e.ca == "":
		return nil, fmt.Errorf("--ca-cert needs --external-ca, the address of that CA")
	case e.cert == "":
		return nil, fmt.Errorf("--external-ca needs --ca-cert FILE, the certificate of that CA")
	}
	external, err := parseExternal(e.ca)
	if err != nil {
		return nil, err
	}
	data, err := input.ReadFile(e.cert, input.MaxText)
	if err != nil {
		return nil, fmt.Errorf("--ca-cert: %w", err)
	}
	certificate, err := pki.ParseAuthority(data, time.Now())
	if err != nil {
		return nil, fmt.Errorf("--ca-cert %s: %w", e.cert, err)
	}
	return &api.Authority{Certificate: certificate, External: external}, nil
}

// parseExternal parses --external-ca: a URL, or the keys of Docker Swarm's flag.
func parseExternal(text string) (*api.ExternalCA, error) {
	if strings.HasPrefix(text, "https://") {
		text = "url=" + text
	}
	ca := &api.ExternalCA{}
	for part := range strings.SplitSeq(text, ",") {
		key, value, _ := strings.Cut(part, "=")
		switch key {
		case "url":
			ca.URL = value
		case "profile":
			ca.Profile = value
		case "cacert":
			roots, err := readCertificates(value)
			if err != nil {
				return nil, fmt.Errorf("--external-ca: %w", err)
			}
			ca.Roots = roots
		case "protocol":
			if value != "cfssl" {
				return nil, fmt.Errorf("--external-ca: protocol %q: the only protocol is cfssl", value)
			}
		default:
			return nil, fmt.Errorf("--external-ca: %q: give url=URL, cacert=FILE and profile=NAME, separated by commas", part)
		}
	}
	return ca, ca.Validate()
}

// readCertificates reads a PEM file with at least one certificate.
func readCertificates(path string) (certs [][]byte, err error) {
	data, err := input.ReadFile(path, input.MaxText)
	if err != nil {
		return nil, err
	}
	for block, rest := pem.Decode(data); block != nil; block, rest = pem.Decode(rest) {
		if block.Type == "CERTIFICATE" {
			certs = append(certs, block.Bytes)
		}
	}
	if len(certs) == 0 {
		return nil, fmt.Errorf("%s contains no PEM certificate", path)
	}
	return certs, nil
}

// ClientCert holds the flags for the certificate that authenticates this node's first request to
// an external CA. Later requests use the node's own certificate.
type ClientCert struct{ cert, key string }

// Define adds the flags.
func (c *ClientCert) Define(cmd *cobra.Command) {
	cmd.Flags().StringVar(&c.cert, "ca-client-cert", "", "`file` with a client certificate (PEM) for this node's first request to an external CA; not stored")
	cmd.Flags().StringVar(&c.key, "ca-client-key", "", "`file` with the key of --ca-client-cert (PEM)")
}

// Read reads the files that the flags name.
func (c *ClientCert) Read() (read api.CACredentials, err error) {
	if (c.cert == "") != (c.key == "") {
		return read, fmt.Errorf("give both --ca-client-cert and --ca-client-key")
	}
	if c.cert == "" {
		return read, nil
	}
	if read.ClientCert, err = input.ReadFile(c.cert, input.MaxText); err != nil {
		return read, fmt.Errorf("--ca-client-cert: %w", err)
	}
	if read.ClientKey, err = input.ReadFile(c.key, input.MaxText); err != nil {
		return read, fmt.Errorf("--ca-client-key: %w", err)
	}
	return read, nil
}
