package send

import (
	"bytes"
	"crypto/tls"
	"io"
	"log"
	"mime"
	"mime/quotedprintable"
	"net"
	"net/http/httptest"
	"net/mail"
	"strings"
	"testing"

	"github.com/emersion/go-sasl"
	"github.com/emersion/go-smtp"
	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
)

// letter is what the server has learnt in a session.
type letter struct {
	TLS        bool
	User, From string
	To         []string
	data       []byte
}

type session struct {
	letter
	conn      *smtp.Conn
	mechanism string
	received  chan<- letter
}

func (s *session) Reset()                   {}
func (s *session) Logout() error            { return nil }
func (s *session) AuthMechanisms() []string { return []string{s.mechanism} }

func (s *session) Auth(mechanism string) (sasl.Server, error) {
	if mechanism != s.mechanism {
		return nil, smtp.ErrAuthUnknownMechanism
	}
	if mechanism == sasl.Login {
		return s, nil
	}
	return sasl.NewPlainServer(func(_, user, password string) error { return s.logIn(user, password) }), nil
}

// Next is the mechanism LOGIN.
func (s *session) Next(response []byte) ([]byte, bool, error) {
	if s.User == "" {
		s.User = string(response)
		return []byte("Password:"), false, nil
	}
	return nil, true, s.logIn(s.User, string(response))
}

func (s *session) logIn(user, password string) error {
	if s.User = user; password != secret {
		return smtp.ErrAuthFailed
	}
	return nil
}

func (s *session) Mail(from string, _ *smtp.MailOptions) error {
	s.From = from
	return nil
}

func (s *session) Rcpt(to string, _ *smtp.RcptOptions) error {
	if s.To = append(s.To, to); to == "nobody@example.com" {
		return &smtp.SMTPError{Code: 550, Message: "no user " + to}
	}
	return nil
}

func (s *session) Data(r io.Reader) (err error) {
	_, s.TLS = s.conn.TLSConnectionState()
	s.data, err = io.ReadAll(r)
	s.received <- s.letter
	return err
}

// mailServer starts an SMTP server with "starttls", "tls" or "none", and returns a target. HOST in address stands for the server.
func mailServer(t *testing.T, security, mechanism, address string) (*Target, <-chan letter) {
	certified := httptest.NewTLSServer(nil) // for its certificate
	certified.Close()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	received, config := make(chan letter, 1), &tls.Config{Certificates: certified.TLS.Certificates}
	server := smtp.NewServer(smtp.BackendFunc(func(c *smtp.Conn) (smtp.Session, error) {
		if c.Hostname() != "example.com" { // as Google's relay answers to localhost
			return nil, &smtp.SMTPError{Code: 421, Message: "try again later"}
		}
		return &session{conn: c, mechanism: mechanism, received: received}, nil
	}))
	server.AllowInsecureAuth, server.ErrorLog = true, log.New(io.Discard, "", 0)
	switch security {
	case "starttls":
		server.TLSConfig = config
	case "tls":
		listener = tls.NewListener(listener, config)
	}
	go server.Serve(listener)
	t.Cleanup(func() { server.Close() })
	return &Target{
		NotifySettings: api.NotifySettings{Type: api.NotifyMail, Cluster: "shop"},
		URL:            strings.Replace(address, "HOST", listener.Addr().String(), 1), CACert: caOf(certified),
	}, received
}

const (
	login     = "al@example.com:" + secret + "@HOST"
	addresses = "?from=orch@example.com&to=ops+orch@example.com,bo@example.com"
)

func TestMail(t *testing.T) {
	for _, tt := range []struct{ security, mechanism, url, user string }{
		{"starttls", sasl.Plain, "smtp://" + login + addresses, "al@example.com"},
		{"starttls", sasl.Login, "smtp://" + login + addresses, "al@example.com"},
		{"tls", sasl.Plain, "smtps://" + login + addresses, "al@example.com"},
		{"none", sasl.Plain, "smtp://HOST" + addresses + "&tls=off", ""},
	} {
		target, received := mailServer(t, tt.security, tt.mechanism, tt.url)
		m := hostile()
		deliver(t, target, m)
		got := <-received
		want := letter{tt.security != "none", tt.user, "orch@example.com", []string{"ops+orch@example.com", "bo@example.com"}, got.data}
		if diff := cmp.Diff(want, got, cmp.AllowUnexported(letter{})); diff != "" {
			t.Errorf("%s: session (-want +got):\n%s", tt.url, diff)
		}
		parsed, err := mail.ReadMessage(bytes.NewReader(got.data))
		if err != nil {
			t.Fatal(err)
		}
		parsed.Header["Subject"][0], _ = new(mime.WordDecoder).DecodeHeader(parsed.Header.Get("Subject"))
		if diff := cmp.Diff(mail.Header{
			"From": {"<orch@example.com>"}, "To": {"<ops+orch@example.com>, <bo@example.com>"}, "Subject": {m.Subject("shop")},
			"Date": {"Fri, 02 Jan 2026 03:04:05 +0000"}, "Message-Id": {"<id1@example.com>"}, "Auto-Submitted": {"auto-generated"},
			"Mime-Version": {"1.0"}, "Content-Type": {"text/plain; charset=utf-8"}, "Content-Transfer-Encoding": {"quoted-printable"},
		}, parsed.Header); diff != "" {
			t.Errorf("headers (-want +got):\n%s", diff)
		}
		body, _ := io.ReadAll(quotedprintable.NewReader(parsed.Body))
		if diff := cmp.Diff(m.Body(unlimited)+"\n", strings.ReplaceAll(string(body), "\r\n", "\n")); diff != "" {
			t.Errorf("body (-want +got):\n%s", diff)
		}
	}
}

func TestMailFailures(t *testing.T) {
	for _, tt := range []struct {
		security, url string
		untrusted     bool
		want          string
	}{
		{"starttls", "smtp://al:wrong@HOST" + addresses, false, "the mail server answers 535 to the login"},
		{"starttls", "smtp://" + login + "?from=a@example.com&to=nobody@example.com", false, "the mail server answers 550 to recipient 1"},
		{"starttls", "smtp://" + login + addresses, true, "the server's certificate is from an unknown CA; --ca-cert names a private one"},
		{"starttls", "smtps://" + login + addresses, false, "the server does not speak TLS on this port"},
		{"none", "smtp://" + login + addresses, false, "the mail server does not accept STARTTLS; for port 465 give smtps://, and for a relay without TLS add tls=off"},
	} {
		target, received := mailServer(t, tt.security, sasl.Plain, tt.url)
		if tt.untrusted {
			target.CACert = ""
		}
		_, err := target.Send(t.Context(), hostile())
		if diff := cmp.Diff(&Error{Reason: tt.want}, err); diff != "" || len(received) > 0 {
			t.Errorf("%s: %d mails, error (-want +got):\n%s", tt.url, len(received), diff)
		}
	}
}

func TestAClosedMailboxDoesNotSilenceTheOthers(t *testing.T) {
	target, received := mailServer(t, "starttls", sasl.Plain, "smtp://"+login+addresses+",nobody@example.com")
	_, err := target.Send(t.Context(), hostile())
	want := &Error{Reason: "the mail server answers 550 to recipient 3; the other recipients got the mail", Partial: true}
	if diff := cmp.Diff(want, err); diff != "" || len(received) != 1 {
		t.Errorf("%d mails, error (-want +got):\n%s", len(received), diff)
	}
}
