package restic

import (
	"errors"
	"regexp"
	"slices"
	"strings"
)

// sign recognises a failure in a line of restic's output. Exit codes say little before version 0.17. For S3, restic
// prints the server's message without its code, and each provider has its own words: see refusals_test.go.
type sign struct {
	kind    error
	pattern *regexp.Regexp
	advice  string // replaces the kind's advice, unless it is empty
}

// anyOf matches any of the regular expressions, in upper or lower case.
func anyOf(patterns ...string) *regexp.Regexp {
	return regexp.MustCompile("(?i)" + strings.Join(patterns, "|"))
}

var objectLock = anyOf("protected by object lock", "object is locked by", "worm protected")

// signs has the special signs before the general ones. The first sign that matches wins.
var signs = []sign{
	{kind: ErrWrongKey, pattern: anyOf("wrong password or no key found")},
	{kind: ErrLocked, pattern: anyOf("repository is already locked")},
	{kind: ErrExists, pattern: anyOf("config file already exists", "already initialized")},

	{ErrRefused, anyOf("transaction.* cap exceeded"), "raise the account's cap on downloads and transactions, or wait until the next day"},
	{ErrRefused, anyOf("difference between the request time and the"), "the node's clock is wrong, or the server's: run `timedatectl set-ntp true` there"},
	{ErrRefused, anyOf("virtual[- ]host(ed)?[- ](style|domain)", "PathStyleDomainForbidden"),
		"this server wants the bucket in its host name, and orch puts it into the path: use an endpoint that accepts path-style requests"},
	{ErrRefused, anyOf("the region.* is (wrong|not valid)", "using the specified endpoint", "301 (moved permanently|response missing)"),
		"check the bucket's endpoint, and give its region with --env AWS_DEFAULT_REGION=REGION"},
	// The response to a HEAD request has no message.
	{ErrRefused, anyOf("stat: 400 bad request"), "check the endpoint and AWS_DEFAULT_REGION, and whether AWS_SESSION_TOKEN has expired"},

	{kind: ErrFull, pattern: anyOf("no space left on device", "quota ?exceeded", "insufficient storage", "minimum free d", "cap exceeded", `write: sftp: "failure"`)},
	{ErrUntrusted, anyOf("host key verification failed"), "give the server's current key with --known-hosts"},
	{ErrUntrusted, anyOf("x509: "), "check the server's certificate, or give its CA with --ca-cert"},

	{ErrDenied, objectLock, "shorten the bucket's lock to less than the backups' `keep`, and leave locks/ out of it"},
	{ErrDenied, anyOf("token has expired"), "give credentials that do not expire"},
	{ErrDenied, anyOf("the key '.*' is not valid"), "check the key's ID, and use the endpoint of the key's region"},
	{kind: ErrDenied, pattern: anyOf("permission denied", "read-only file system", "access denied", "is not authorized to perform", "not entitled",
		"signature we calculated", "signature validation failed", "access key (id|has length)", ": unauthorized$", "401 unauthorized", "403 forbidden", `\(40[13]\)`, ": 40[13]$")},

	{kind: ErrUnreachable, pattern: anyOf("connection refused", "no route to host", "network is unreachable", "no such host", "could not resolve hostname", "timed out", "timeout",
		"connection reset", "connection lost", "connection closed", "dial tcp", "broken pipe", "unable to start the sftp session", "ssh command exited", "service unavailable", "bad gateway")},
	{kind: ErrNoSnapshot, pattern: anyOf("no matching id found", "failed to find snapshot", "invalid id", "failed to load snapshot")},
	// "Is there a repository at the following location?" is no sign: restic asks that after any failure to open one.
	{kind: ErrNoRepository, pattern: anyOf("repository does not exist", "bucket does not exist", "unable to open config file.*(not exist|no such file|not found)")},
}

// damage matches a file of the repository that is missing, or has other content.
var damage = regexp.MustCompile(`<data/.*(not exist|no such file|not found)|ciphertext verification failed`)

// classify returns the line that shows a failure, and the failure's kind.
func classify(lines []string) (line string, kind error) {
	for _, sign := range signs {
		for _, line := range slices.Backward(lines) {
			if sign.pattern.MatchString(line) {
				return line, sign.kind
			}
		}
	}
	if at := slices.IndexFunc(lines, damage.MatchString); at >= 0 {
		return lines[at], ErrDamaged
	}
	return "", ErrFailed
}

// isFinal reports whether a line shows a refusal that retries cannot overcome.
func isFinal(line string) bool {
	_, kind := classify([]string{line})
	return slices.Contains([]error{ErrFull, ErrDenied, ErrRefused, ErrUntrusted, ErrNoRepository}, kind)
}

var aboutLock = regexp.MustCompile(`<lock/|/locks/|create lock`)

// advice returns what the user can do, or "".
func (e *Error) advice() string {
	if errors.Is(e.Kind, ErrFull) && aboutLock.MatchString(e.Cause) {
		return "make room there: without room for its lock, restic cannot even delete backups"
	}
	text := advice[e.Kind]
	for _, sign := range signs {
		if sign.advice != "" && errors.Is(e.Kind, sign.kind) && sign.pattern.MatchString(e.Cause) {
			text = sign.advice
			break
		}
	}
	return text + e.furtherAdvice()
}

// furtherAdvice returns the part of the advice that fits only some stores or commands.
func (e *Error) furtherAdvice() string {
	switch {
	case errors.Is(e.Kind, ErrUnreachable) && e.Backend == SFTP:
		return ", which must offer the subsystem sftp"
	case errors.Is(e.Kind, ErrNoRepository) && e.Backend == Directory:
		return "; a directory must be mounted on every node"
	case e.given:
	case errors.Is(e.Kind, ErrDenied) && !objectLock.MatchString(e.Cause):
		return "; `orch volume store update` replaces the credentials"
	case errors.Is(e.Kind, ErrFull):
		return ", or delete older backups with `orch volume expire VOLUME --keep TIME`"
	}
	return ""
}
