// Package labcmd is `orch lab`: the commands for the test clusters of pkg/lab.
package labcmd
