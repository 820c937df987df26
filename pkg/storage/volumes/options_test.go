package volumes

import (
	"testing"

	"github.com/orch-dev/orch/pkg/api"
)

type options = map[string]string

// Only differences with an effect count.
func TestDiffers(t *testing.T) {
	bind := options{"type": "none", "o": "bind", "device": "/srv/a"}
	tests := []struct {
		name     string
		driver   string // in the file
		options  options
		made     api.MadeVolume
		want     string
		byOthers string // the result for a volume from outside of the stack
	}{
		{"the same", "", bind, api.MadeVolume{Driver: "local", Options: options{"type": "none", "o": "bind", "device": "/srv/a"}}, "", ""},
		{"the default driver, named", "local", nil, api.MadeVolume{Driver: "local"}, "", ""},
		{"no options, written out", "", options{}, api.MadeVolume{Driver: "local"}, "", ""},
		{"a bind's type, slash and defaults", "", options{"type": "bind", "o": "rw,bind", "device": "/srv/a/"}, api.MadeVolume{Driver: "local", Options: bind}, "", ""},
		{"the order of mount options", "", options{"type": "nfs", "o": "addr=10.0.0.9,soft,rw", "device": ":/data"},
			api.MadeVolume{Driver: "local", Options: options{"type": "nfs", "o": "soft, addr=10.0.0.9", "device": "10.0.0.9:/data/"}}, "", ""},
		{"sizes", "", options{"type": "tmpfs", "o": "size=1g,uid=5", "device": "tmpfs"},
			api.MadeVolume{Driver: "local", Options: options{"type": "tmpfs", "o": "uid=5,size=1024m", "device": "none"}}, "", ""},
		{"a plug-in's version", "sshfs", options{"host": "a"}, api.MadeVolume{Driver: "sshfs:latest", Options: options{"host": "a"}}, "", ""},
		{"a plug-in's volume from another node, whose options the engine does not know", "sshfs", options{"host": "a"}, api.MadeVolume{Driver: "sshfs"}, "", ""},

		{"another folder", "", options{"type": "none", "o": "bind", "device": "/srv/b"}, api.MadeVolume{Driver: "local", Options: bind},
			"its device is /srv/a, the file says /srv/b", "its device is /srv/a, the file says /srv/b"},
		{"read-only", "", options{"type": "none", "o": "bind,ro", "device": "/srv/a"}, api.MadeVolume{Driver: "local", Options: bind}, "its option o differs", "its option o differs"},
		{"a password is not shown", "", options{"type": "cifs", "o": "username=u,password=new", "device": "//nas/a"},
			api.MadeVolume{Driver: "local", Options: options{"type": "cifs", "o": "username=u,password=old", "device": "//nas/a"}}, "its option o differs", "its option o differs"},
		{"another size", "", options{"size": "2g"}, api.MadeVolume{Driver: "local", Options: options{"size": "1g"}}, "its size is 1g, the file says 2g", "its size is 1g, the file says 2g"},
		{"options are new", "", bind, api.MadeVolume{Driver: "local"},
			"its device is not set, the file says /srv/a; its option o differs; its type is not set, the file says none",
			"its device is not set, the file says /srv/a; its option o differs; its type is not set, the file says none"},
		{"another driver", "sshfs", nil, api.MadeVolume{Driver: "local"}, "its driver is local, the file says sshfs", "its driver is local, the file says sshfs"},

		// People create volumes by hand, for the file to use.
		{"the file speaks of no options any more", "", nil, api.MadeVolume{Driver: "local", Options: bind},
			"its device is /srv/a, the file says nothing; its option o differs; its type is none, the file says nothing", ""},
		{"nor of a driver", "", nil, api.MadeVolume{Driver: "sshfs"}, "its driver is sshfs, the file says local", ""},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			m := &api.Mount{Type: api.MountVolume, Source: "blog_data", Driver: tt.driver, DriverOptions: tt.options}
			for stack, want := range map[string]string{"blog": tt.want, "": tt.byOthers, "shop": tt.byOthers} {
				tt.made.Stack = stack
				if got := differs(m, &tt.made, "blog"); got != want {
					t.Errorf("made by %q:\n got %q\nwant %q", stack, got, want)
				}
			}
		})
	}
}
