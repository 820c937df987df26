package api

import "context"

// Author is the person or program that asked for a change.
type Author struct {
	// User is a user's name, or the system account that called a node's local socket.
	User string `json:"user"`
	// From is the caller's machine: a node's hostname, or the address of a user.
	From string `json:"from,omitempty"`
}

// String returns USER@FROM, or the part that is known.
func (a Author) String() string {
	if a.User == "" || a.From == "" {
		return a.User + a.From
	}
	return a.User + "@" + a.From
}

type authorKey struct{}

// WithAuthor names the author of the changes that are made with a context. An author grants no access.
func WithAuthor(ctx context.Context, by Author) context.Context {
	return context.WithValue(ctx, authorKey{}, by)
}

// AuthorOf returns the author of a context. It is zero for the cluster's own work.
func AuthorOf(ctx context.Context) Author {
	by, _ := ctx.Value(authorKey{}).(Author)
	return by
}
