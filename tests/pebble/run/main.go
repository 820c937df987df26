// Command run serves Pebble and its name server at an address of a lab, for the arguments HOST=ADDRESS. It
// prints a pebble.Server as JSON, and ends with its standard input. /orders has the accepted orders, and
// /challenges the number of requests about challenges. /revoked?CERTIFICATE says whether a certificate (DER, in
// hexadecimal) is revoked.
package main

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/hex"
	"encoding/json"
	"encoding/pem"
	"flag"
	"io"
	"log"
	"net"
	"net/http"
	"net/netip"
	"os"
	"strings"
	"time"

	"github.com/orch-dev/orch/tests/pebble"
)

func main() {
	addr := flag.String("addr", "127.0.0.1", "IP `address` to serve at")
	flag.Parse()
	if err := run(*addr, flag.Args()); err != nil {
		log.Fatal(err)
	}
}

func run(addr string, hosts []string) error {
	names, err := pebble.ListenDNS(net.JoinHostPort(addr, "53"))
	if err != nil {
		return err
	}
	defer names.Close()
	for _, host := range hosts {
		name, to, _ := strings.Cut(host, "=")
		at, err := netip.ParseAddr(to)
		if err != nil {
			return err
		}
		names.Set(name, at)
	}
	certificate, err := certify(net.ParseIP(addr))
	if err != nil {
		return err
	}
	listener, err := tls.Listen("tcp", net.JoinHostPort(addr, "0"), &tls.Config{Certificates: []tls.Certificate{certificate}, MinVersion: tls.VersionTLS12})
	if err != nil {
		return err
	}
	server := pebble.New(80, names)
	server.Directory = "https://" + listener.Addr().String() + pebble.Directory
	server.Roots = pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certificate.Certificate[0]})
	if err := json.NewEncoder(os.Stdout).Encode(server); err != nil {
		return err
	}
	mux := http.NewServeMux()
	mux.Handle("/", server)
	mux.HandleFunc("/orders", func(w http.ResponseWriter, _ *http.Request) { _ = json.NewEncoder(w).Encode(server.Orders()) })
	mux.HandleFunc("/challenges", func(w http.ResponseWriter, _ *http.Request) {
		_ = json.NewEncoder(w).Encode(server.Requests(pebble.Challenge))
	})
	mux.HandleFunc("/revoked", func(w http.ResponseWriter, r *http.Request) {
		der, _ := hex.DecodeString(r.URL.RawQuery)
		_, revoked := server.Revoked(der)
		_ = json.NewEncoder(w).Encode(revoked)
	})
	go func() { _ = http.Serve(listener, mux) }() //nolint:gosec // it needs no time limits
	_, err = io.Copy(io.Discard, os.Stdin)
	return err
}

// certify returns a self-signed certificate for an address.
func certify(addr net.IP) (tls.Certificate, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return tls.Certificate{}, err
	}
	template := &x509.Certificate{IPAddresses: []net.IP{addr}, NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(24 * time.Hour)}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}, err
}
