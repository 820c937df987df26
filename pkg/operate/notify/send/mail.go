package send

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"mime"
	"mime/quotedprintable"
	"net"
	"net/mail"
	"net/url"
	"strings"
	"time"

	"github.com/emersion/go-sasl"
	"github.com/emersion/go-smtp"

	"github.com/orch-dev/orch/pkg/plan/news"
)

// envelope is the query of a mail target's URL.
type envelope struct {
	from      *mail.Address
	to        []*mail.Address
	plainText bool     // no TLS, for a relay without a login
	rejected  []string // why recipients did not get the mail; set by submit
}

func parseMail(u *url.URL) (*envelope, error) {
	query, err := url.ParseQuery(strings.ReplaceAll(u.RawQuery, "+", "%2B")) // a plus is common in addresses
	e := &envelope{plainText: query.Get("tls") == "off"}
	from, errFrom := mail.ParseAddress(query.Get("from"))
	to, errTo := mail.ParseAddressList(strings.Join(query["to"], ","))
	if err != nil || errFrom != nil || errTo != nil || len(to) == 0 {
		return nil, errors.New("the URL needs a sender and recipients: give 'smtp://USER:PASSWORD@HOST?from=ADDRESS&to=ADDRESS,ADDRESS', in quotes")
	}
	for key := range query {
		if key != "from" && key != "to" && (key != "tls" || !e.plainText) {
			return nil, errors.New("the URL of a mail server takes only from, to and tls=off")
		}
	}
	if e.plainText && (u.User != nil || u.Scheme == "smtps") {
		return nil, errors.New("tls=off is only for smtp:// without a login, because a password would be readable on the network")
	}
	e.from, e.to = from, to
	return e, nil
}

func (e *envelope) domain() string { return e.from.Address[strings.LastIndex(e.from.Address, "@")+1:] }

// mail delivers a message by SMTP. Without tls=off, it sends nothing to a server that offers no TLS.
func (t *Target) mail(ctx context.Context, u *url.URL, config *tls.Config, m *news.Message) (string, *Error) {
	e, err := parseMail(u)
	if err != nil {
		return "", &Error{Reason: err.Error()}
	}
	config.ServerName = u.Hostname()
	port := "587"
	if u.Scheme == "smtps" {
		port = "465"
	} else if e.plainText {
		port = "25"
	}
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), port)))
	if err != nil {
		return "", mailError(ctx, "the connection", err)
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	var client *smtp.Client
	switch {
	case u.Scheme == "smtps":
		client = smtp.NewClient(tls.Client(conn, config))
	case e.plainText:
		client = smtp.NewClient(conn)
	default:
		if client, err = smtp.NewClientStartTLS(namedGreeting{conn, e.domain()}, config); err != nil {
			return "", mailError(ctx, "STARTTLS; for port 465 give smtps://, and for a relay without TLS add tls=off", err)
		}
	}
	if step, err := e.submit(client, u.User, e.compose(t.Cluster, m)); err != nil {
		return "", mailError(ctx, step, err)
	}
	_ = client.Quit() // the server has the mail
	if len(e.rejected) > 0 {
		return "", &Error{Reason: strings.Join(e.rejected, "; ") + "; the other recipients got the mail", Partial: true}
	}
	return "250 OK", nil
}

// namedGreeting replaces the greeting before STARTTLS, for which the library takes no name. Some relays, such as
// Google's, hang up on localhost.
type namedGreeting struct {
	net.Conn
	name string
}

func (g namedGreeting) Write(p []byte) (int, error) {
	if string(p) != "EHLO localhost\r\n" {
		return g.Conn.Write(p)
	}
	_, err := fmt.Fprintf(g.Conn, "EHLO %s\r\n", g.name)
	return len(p), err
}

const stepContent = "the message"

// submit logs in and sends. After an error, step says what has failed.
func (e *envelope) submit(client *smtp.Client, user *url.Userinfo, content []byte) (step string, _ error) {
	if err := client.Hello(e.domain()); err != nil {
		return "the greeting", err
	}
	if user != nil {
		password, _ := user.Password()
		login := sasl.NewPlainClient("", user.Username(), password)
		if !client.SupportsAuth(sasl.Plain) {
			login = sasl.NewLoginClient(user.Username(), password)
		}
		if err := client.Auth(login); err != nil {
			return "the login", err
		}
	}
	if err := client.Mail(e.from.Address, nil); err != nil {
		return "the sender", err
	}
	for i, to := range e.to {
		step, err := fmt.Sprintf("recipient %d", i+1), client.Rcpt(to.Address, nil)
		if answer, ok := errors.AsType[*smtp.SMTPError](err); ok && len(e.rejected) < len(e.to)-1 { // one closed mailbox must not silence all
			e.rejected = append(e.rejected, fmt.Sprintf("the mail server answers %d to %s", answer.Code, step))
		} else if err != nil {
			return step, err
		}
	}
	data, err := client.Data()
	if err != nil {
		return stepContent, err
	}
	_, err = data.Write(content)
	return stepContent, cmp.Or(err, data.Close())
}

func mailError(ctx context.Context, step string, err error) *Error {
	if answer, ok := errors.AsType[*smtp.SMTPError](err); ok {
		return &Error{Reason: fmt.Sprintf("the mail server answers %d to %s", answer.Code, step), Refused: step == stepContent && !answer.Temporary()}
	}
	return &Error{Reason: cmp.Or(networkError(cmp.Or(ctx.Err(), err)), "the mail server does not accept "+step), Unanswered: step == stepContent}
}

// compose returns the mail as plain text. The subject is the only header with a user's text, and has one line.
func (e *envelope) compose(cluster string, m *news.Message) []byte {
	var to []string
	for _, address := range e.to {
		to = append(to, address.String())
	}
	var out bytes.Buffer
	for _, header := range [][2]string{
		{"From", e.from.String()},
		{"To", strings.Join(to, ",\r\n ")},
		{"Subject", mime.QEncoding.Encode("utf-8", m.Subject(cluster))},
		{"Date", m.Time.Format(time.RFC1123Z)},
		{"Message-ID", "<" + m.ID + "@" + e.domain() + ">"},
		{"Auto-Submitted", "auto-generated"},
		{"MIME-Version", "1.0"},
		{"Content-Type", "text/plain; charset=utf-8"},
		{"Content-Transfer-Encoding", "quoted-printable"},
	} {
		fmt.Fprintf(&out, "%s: %s\r\n", header[0], header[1])
	}
	out.WriteString("\r\n")
	body := quotedprintable.NewWriter(&out)
	fmt.Fprintln(body, m.Body(unlimited))
	body.Close()
	return out.Bytes()
}
