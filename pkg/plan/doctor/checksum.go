package doctor

import "github.com/orch-dev/orch/pkg/api"

// checksums reports whether the network card computes right checksums for packets inside VXLAN.
// The receiving node's kernel drops packets with wrong ones.
func checksums(f *node) []Finding {
	switch f.Checksum {
	case api.ChecksumRight:
		return []Finding{ok("packets inside VXLAN leave %s with the right checksum", f.Uplink)}
	case api.ChecksumWrong:
		return []Finding{bad(Fail, withFlag("--checksum-offload=false")+", or create the cluster with another port (`orch init --vxlan-port`)",
			"%s computes wrong checksums inside VXLAN: tasks on other nodes drop the packets", f.Uplink)}
	}
	return nil // not tested, or the packets need no checksum
}
