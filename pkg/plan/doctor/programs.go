package doctor

// programs reports on restic and rsync. A missing restic is a fault only in a cluster with a store. A missing rsync
// never is, because only a move needs it, and says so. The engine of mirrors matters only in a cluster with one.
func programs(f *node) (found []Finding) {
	p := f.Programs
	if p == nil {
		return nil
	}
	if p.Mirrors && p.MirrorLacks != "" {
		found = append(found, bad(Warn, "`apt install qemu-utils qemu-system-common libnbd-bin xfsprogs` or `dnf install qemu-img nbdfuse xfsprogs`",
			"this node cannot keep mirrored volumes: it lacks %s", p.MirrorLacks))
	}
	rsync := "rsync is installed"
	if !p.Rsync {
		rsync = "rsync is not installed, so volumes cannot move to or from this node"
	}
	noRestic, fix := "restic is not installed", "`apt install restic` or `dnf install restic`"
	if p.ResticError != "" { // the package may be the cause
		noRestic, fix = p.ResticError, "`restic self-update --output /usr/local/bin/restic`, or put a release of https://restic.net there"
	}
	switch {
	case p.Restic == "" && f.hasStores:
		return append(found, bad(Warn, fix, "%s, so this node cannot back up or restore volumes; %s", noRestic, rsync))
	case p.Restic == "":
		return append(found, ok("%s, and only backups of volumes need it; %s", noRestic, rsync))
	case p.FillsHoles:
		return append(found, ok("restic %s restores sparse files at their full size (0.15 keeps the holes); %s", p.Restic, rsync))
	}
	return append(found, ok("restic %s; %s", p.Restic, rsync))
}
