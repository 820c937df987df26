package change

// FlushChoice is the warning of a deploy that creates a mirror without SelfFlush. The leader cannot tell whether the
// file has chosen that, so the command drops the warning if it has.
func FlushChoice(name string) string {
	return "volume " + name + " gets x-orch.flush: always, which loses no write, but is many times slower for small files; " +
		"with self, a crash loses about the last second of what a program has not flushed"
}
