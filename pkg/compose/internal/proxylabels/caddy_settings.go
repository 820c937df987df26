package proxylabels

import (
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
)

func (b *caddyBlock) basicAuth(d *directive) {
	if _, whole := matchOf(d.value); d.value != "" && d.value != "bcrypt" && (!whole || strings.Trim(d.value, "/*") != "") {
		b.refuse(d, "the password is for a part of the paths")
		return
	}
	var users []string
	for _, user := range d.block {
		users = append(users, user.name+":"+user.value)
	}
	if len(users) == 0 {
		b.refuse(d, "no label has a user")
		return
	}
	if b.users != nil && !slices.Equal(b.users, users) {
		b.refuse(d, "two directives ask for a password")
		return
	}
	b.all.Auth, b.users = strings.ReplaceAll(b.service, "/", "-")+"-"+b.name, users
	b.out.Users[b.all.Auth] = users
}

func (b *caddyBlock) forwardAuth(d *directive) {
	auth := &api.ForwardAuth{URL: d.value}
	if !strings.Contains(d.value, "://") {
		auth.URL = "http://" + d.value
	}
	for _, option := range d.block {
		switch option.name {
		case "uri":
			auth.URL += option.value
		case "copy_headers":
			auth.Headers = append(auth.Headers, strings.Fields(option.value)...)
			for _, header := range option.block {
				auth.Headers = append(auth.Headers, header.name)
			}
		case "trusted_proxies", "transport":
			b.out.warn(b.service, option.label, "ignored", "")
		default:
			b.refuse(option, "the option "+option.name+" of forward_auth may restrict access")
		}
	}
	if strings.Contains(d.value, " ") || auth.Validate() != nil {
		b.refuse(d, "it is not the address of one server")
	}
	if b.all.ForwardAuth != nil && !reflect.DeepEqual(b.all.ForwardAuth, auth) {
		b.refuse(d, "two directives ask a server about each request")
	}
	b.all.ForwardAuth = auth
}

// header reads NAME VALUE, or a block of them. A name that starts with - is removed.
func (b *caddyBlock) header(d *directive) {
	pairs := [][2]string{}
	if name, value, _ := strings.Cut(d.value, " "); name != "" {
		pairs = append(pairs, [2]string{name, value})
	}
	for _, one := range d.block {
		pairs = append(pairs, [2]string{one.name, one.value})
	}
	for _, pair := range pairs {
		name, value := strings.TrimLeft(pair[0], "-+?"), strings.Trim(strings.TrimSpace(pair[1]), "\"`")
		if strings.ContainsAny(name, "@/*") || strings.Contains(value, "{") {
			b.out.warn(b.service, d.label, "ignored, because it has a matcher or a placeholder", "set the header with response_headers in x-orch.http")
			continue
		}
		setHeader(&b.all.ResponseHeaders, name, value)
	}
}

func portOf(text string) uint16 {
	port, _ := strconv.ParseUint(text, 10, 16) // 0: not given
	return uint16(port)
}

// sizeOf parses a size such as 50MB.
func sizeOf(text string) (int64, bool) {
	units := []struct {
		name string
		size int64
	}{{"kib", 1 << 10}, {"mib", 1 << 20}, {"gib", 1 << 30}, {"kb", 1e3}, {"mb", 1e6}, {"gb", 1e9}, {"b", 1}, {"", 1}}
	text = strings.ToLower(strings.TrimSpace(text))
	for _, unit := range units {
		if number, found := strings.CutSuffix(text, unit.name); found {
			n, err := strconv.ParseInt(strings.TrimSpace(number), 10, 32)
			return n * unit.size, err == nil && n > 0
		}
	}
	return 0, false
}
