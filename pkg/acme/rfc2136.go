package acme

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/go-acme/lego/v5/challenge/dns01"
	"github.com/miekg/dns"
)

// updater writes records by updates of the zone (RFC 2136). lego has such a provider too, with a client for Kerberos
// that is larger than all other providers together. The fields say which name server accepts them, and with which key.
type updater struct {
	Nameserver    string // port 53 if it has none
	TSIGKey       string // empty: updates are not signed
	TSIGSecret    string // base64
	TSIGAlgorithm string // empty: hmac-sha256
}

func newUpdater(c *updater) (*updater, error) {
	if c.Nameserver == "" {
		return nil, errors.New("nameserver is missing")
	}
	if _, _, err := net.SplitHostPort(c.Nameserver); err != nil {
		c.Nameserver = net.JoinHostPort(c.Nameserver, "53")
	}
	return c, nil
}

func (u *updater) Present(ctx context.Context, domain, _, keyAuth string) error {
	return u.update(ctx, domain, keyAuth, (*dns.Msg).Insert)
}

func (u *updater) CleanUp(ctx context.Context, domain, _, keyAuth string) error {
	return u.update(ctx, domain, keyAuth, (*dns.Msg).Remove)
}

// update inserts or removes the record of a challenge. If the name server lacks the zone that orch has chosen, it gets
// the update for its own zone of that name.
func (u *updater) update(ctx context.Context, domain, keyAuth string, change func(*dns.Msg, []dns.RR)) error {
	record := dns01.GetChallengeInfo(ctx, domain, keyAuth)
	chosen, err := dns01.DefaultClient().FindZoneByFqdn(ctx, record.EffectiveFQDN)
	if err != nil {
		return err
	}
	refusal := u.send(ctx, chosen, &record, change)
	if refusal == nil {
		return nil
	}
	own, err := dns01.NewClient(&dns01.Options{RecursiveNameservers: []string{u.Nameserver}}).FindZoneByFqdn(ctx, record.EffectiveFQDN)
	if err != nil || own == chosen {
		return refusal
	}
	return u.send(ctx, own, &record, change)
}

func (u *updater) send(ctx context.Context, zone string, record *dns01.ChallengeInfo, change func(*dns.Msg, []dns.RR)) error {
	message := new(dns.Msg).SetUpdate(zone)
	change(message, []dns.RR{&dns.TXT{
		Hdr: dns.RR_Header{Name: record.EffectiveFQDN, Rrtype: dns.TypeTXT, Class: dns.ClassINET, Ttl: dns01.DefaultTTL},
		Txt: []string{record.Value},
	}})
	client := new(dns.Client)
	if u.TSIGKey != "" {
		const fudge = 300 // seconds by which the clocks may differ
		name := dns.CanonicalName(u.TSIGKey)
		client.TsigSecret = map[string]string{name: u.TSIGSecret}
		message.SetTsig(name, dns.Fqdn(cmp.Or(u.TSIGAlgorithm, dns.HmacSHA256)), fudge, time.Now().Unix())
	}
	reply, _, err := client.ExchangeContext(ctx, message, u.Nameserver)
	if err == nil && reply.Rcode != dns.RcodeSuccess {
		err = fmt.Errorf("%s answers %s", u.Nameserver, dns.RcodeToString[reply.Rcode])
	}
	return err
}
