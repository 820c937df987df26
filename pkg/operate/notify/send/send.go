// Package send delivers a notification to a webhook, Slack, Discord, ntfy or a mail server.
//
// A target's URL is a secret. Errors of libraries and answers of servers often repeat parts of it, so this package
// passes on neither. Its errors consist of its own words and of status codes.
package send

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"net"
	"net/url"
	"strings"
	"syscall"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/news"
)

// Timeout bounds one delivery.
const Timeout = 15 * time.Second

// Target is where messages go.
type Target struct {
	api.NotifySettings
	URL    string `json:"url"`
	CACert string `json:"caCert,omitempty"`
}

// Error is a failed delivery.
type Error struct {
	Reason     string
	RetryAfter time.Duration // the pause that the server asks for
	Refused    bool          // the server objects to this message, and may take the next one
	Partial    bool          // some recipients of a mail have it, so it is not sent again
	Unanswered bool          // the message was sent, so the server may have it
}

func (e *Error) Error() string { return e.Reason }

// Send makes one attempt to deliver a message, and returns the server's status. A heartbeat ignores the message.
func (t *Target) Send(ctx context.Context, m *news.Message) (answer string, _ *Error) {
	ctx, cancel := context.WithTimeout(ctx, Timeout)
	defer cancel()
	u, errURL := parse(t.URL)
	config, err := t.tlsConfig()
	if err := cmp.Or(errURL, err); err != nil {
		return "", &Error{Reason: err.Error()}
	}
	if t.Type == api.NotifyMail {
		return t.mail(ctx, u, config, m)
	}
	return t.call(ctx, u, config, m)
}

// Complete recognises the target's type unless it is set, and refuses a target that cannot work. It sends nothing.
func (t *Target) Complete() error {
	u, err := parse(t.URL)
	if err != nil {
		return err
	}
	t.Type = cmp.Or(t.Type, typeOf(u))
	switch t.Type {
	case api.NotifyMail:
		_, err = parseMail(u)
	case api.NotifyWebhook, api.NotifySlack, api.NotifyDiscord, api.NotifyNtfy, api.NotifyHeartbeat:
		if isMail(u) {
			err = errors.New("the type " + string(t.Type) + " needs a URL that starts with https:// or http://")
		} else if t.Type == api.NotifyNtfy && strings.Trim(u.Path, "/") == "" {
			err = errors.New("the URL lacks ntfy's topic: give https://HOST/TOPIC")
		}
	default:
		err = errors.New("unknown type: give webhook, slack, discord, ntfy or mail")
	}
	if err == nil {
		_, err = t.tlsConfig()
	}
	return err
}

const maxURL = 4096

func parse(address string) (*url.URL, error) {
	u, err := url.Parse(address)
	switch {
	case len(address) > maxURL:
		return nil, errors.New("the URL is longer than 4096 bytes")
	case err != nil, strings.ContainsAny(address, " #"):
		return nil, errors.New("the URL is not valid: write special characters of a password with percent signs, such as %23 for #, %2F for / and %20 for a space")
	case u.Scheme != "https" && u.Scheme != "http" && !isMail(u), u.Hostname() == "":
		return nil, errors.New("the URL must start with https://, http://, smtp:// or smtps://, and a host")
	}
	return u, nil
}

func isMail(u *url.URL) bool { return u.Scheme == "smtp" || u.Scheme == "smtps" }

func typeOf(u *url.URL) api.NotifyType {
	host := strings.ToLower(u.Hostname())
	in := func(domain string) bool { return host == domain || strings.HasSuffix(host, "."+domain) }
	switch {
	case isMail(u):
		return api.NotifyMail
	case host == "hooks.slack.com", host == "hooks.slack-gov.com":
		return api.NotifySlack
	case in("discord.com"), in("discordapp.com"):
		return api.NotifyDiscord
	case strings.HasPrefix(host, "ntfy."):
		return api.NotifyNtfy
	}
	return api.NotifyWebhook
}

func (t *Target) tlsConfig() (*tls.Config, error) {
	config := &tls.Config{MinVersion: tls.VersionTLS12}
	if t.CACert != "" {
		if config.RootCAs = x509.NewCertPool(); !config.RootCAs.AppendCertsFromPEM([]byte(t.CACert)) {
			return nil, errors.New("the file of --ca-cert has no certificate in PEM format")
		}
	}
	return config, nil
}

// networkError describes a failed connection without its address. It returns "" for other errors.
func networkError(err error) string {
	var errno syscall.Errno
	var timeout net.Error
	switch {
	case errors.As(err, new(*net.DNSError)):
		return "the server's name cannot be resolved"
	case errors.As(err, &errno):
		return "cannot reach the server: " + errno.Error()
	case errors.Is(err, context.DeadlineExceeded), errors.As(err, &timeout) && timeout.Timeout():
		return "the server does not answer in time"
	case errors.As(err, new(x509.UnknownAuthorityError)):
		return "the server's certificate is from an unknown CA; --ca-cert names a private one"
	case errors.As(err, new(*tls.CertificateVerificationError)):
		return "the server's certificate has expired, or is for another name"
	case errors.As(err, new(tls.RecordHeaderError)):
		return "the server does not speak TLS on this port"
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
		return "the server closed the connection"
	}
	return ""
}
