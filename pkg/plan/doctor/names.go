package doctor

// NameServer is the name of an api.Feature that a node reports only while its name server fails. Without has the error.
const NameServer = "working name server"

// names reports a name server that the node's daemon could not repair.
func names(f *node) []Finding {
	for _, feature := range f.Features {
		if feature.Name == NameServer {
			return []Finding{bad(Fail, "read `journalctl -u orch` on "+f.name+", and check that its /run has room", "tasks may not resolve names: %s", feature.Without)}
		}
	}
	return nil
}
