package dns_test

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/net/nameserver/dns"
)

// Changes of the file take effect at once. While it is missing, the last servers stay.
func TestResolvConf(t *testing.T) {
	dir := t.TempDir()
	path, vpn := filepath.Join(dir, "resolv.conf"), filepath.Join(dir, "vpn")
	write := func(path, text string) error { return os.WriteFile(path, []byte(text), 0o600) }
	file := dns.NewResolvConf(path)
	for _, step := range []struct {
		name string
		do   func() error
		want []string
		fail bool
	}{
		{"missing", func() error { return nil }, nil, true},
		{"written", func() error { return write(path, "search x y\nnameserver 192.0.2.1\nnameserver 2001:db8::1\n") }, []string{"192.0.2.1:53", "[2001:db8::1]:53"}, false},
		{"unchanged", func() error { return nil }, []string{"192.0.2.1:53", "[2001:db8::1]:53"}, false},
		{"rewritten", func() error { return write(path, "nameserver 192.0.2.2\n") }, []string{"192.0.2.2:53"}, false},
		{"removed", func() error { return os.Remove(path) }, []string{"192.0.2.2:53"}, true},
		{"replaced by a link", func() error {
			if err := write(vpn, "nameserver 192.0.2.3\n"); err != nil {
				return err
			}
			return os.Symlink(vpn, path)
		}, []string{"192.0.2.3:53"}, false},
	} {
		if err := step.do(); err != nil {
			t.Fatal(err)
		}
		got, err := file.Servers()
		if diff := cmp.Diff(step.want, got); diff != "" || (err != nil) != step.fail {
			t.Errorf("%s: error %v, servers (-want +got):\n%s", step.name, err, diff)
		}
		if search := slices.Equal(file.Search(), []string{"x", "y"}); search != (len(got) == 2) {
			t.Errorf("%s: search domains %q", step.name, file.Search())
		}
	}
}
