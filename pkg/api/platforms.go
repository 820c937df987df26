package api

import (
	"slices"
	"strings"
)

// PlatformList has the platforms of a registry's image, such as "linux/amd64, linux/arm64". It is
// empty if they are unknown. It is a string, so that pins can be compared.
type PlatformList string

// Platform returns a node's platform as the node names it.
func (n *Node) Platform() Platform { return Platform{OS: n.Info.OS, Arch: n.Info.Arch} }

// ListPlatforms returns a sorted list without duplicates. It leaves out "unknown", the platform of
// attestations.
func ListPlatforms(platforms []Platform) PlatformList {
	var names []string
	for _, p := range platforms {
		switch {
		case p.OS == "" || p.Arch == "":
			return "" // this image may run anywhere
		case p.Arch != "unknown":
			names = append(names, p.String())
		}
	}
	slices.Sort(names)
	return PlatformList(strings.Join(slices.Compact(names), ", "))
}

// Runs reports whether the node's engine finds an image for itself among the platforms.
func (l PlatformList) Runs(n *Node) bool {
	if l == "" {
		return true
	}
	for name := range strings.SplitSeq(string(l), ", ") {
		os, arch, _ := strings.Cut(name, "/")
		if (Platform{OS: os, Arch: arch}).Runs(n) || (Platform{OS: os}).Runs(n) && slices.Contains(alsoRuns(n.Info.Arch), arch) {
			return true
		}
	}
	return false
}

// alsoRuns returns further architectures of images that engines accept on a machine, which is named as
// by uname. Machines with 64 bits run the images for 32 bits.
func alsoRuns(machine string) []string {
	switch arch := canonical("node.platform.arch", machine); {
	case arch == "amd64", arch == "i386", arch == "i586", arch == "i686":
		return []string{"386"}
	case strings.HasPrefix(arch, "arm"):
		return []string{"arm"}
	case arch == "loongarch64":
		return []string{"loong64"}
	case arch == "mips64":
		return []string{"mips64le"}
	}
	return nil
}
