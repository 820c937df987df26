package blockdev

import "math/rand/v2"

// Token names a state of two copies: copies that share a token are equal outside the regions that either has marked.
// A pair renews its token every few seconds while it is written to. So a disk that returns to a snapshot shares none.
type Token struct {
	// Count grows with each renewal. Its upper half is at least the join's epoch, so lost marks do not set it back.
	Count uint64 `json:"count,omitempty"`
	// Random is 0 in a token that was given up. Its count still tells the copy's age.
	Random uint64 `json:"random,omitempty"`
}

// Tokens are the tokens of a copy. They are zero if the copy has never had one.
type Tokens struct {
	Held Token `json:"held,omitzero"`
	// Offered is the primary's next token, from before it sends that until the second copy has confirmed it.
	Offered Token `json:"offered,omitzero"`
}

// sharedWith returns the token that another copy has too.
func (t Tokens) sharedWith(other Tokens) (shared Token, has bool) {
	for _, own := range []Token{t.Offered, t.Held} {
		if own.Random != 0 && (own == other.Held || own == other.Offered) {
			return own, true
		}
	}
	return Token{}, false
}

// Match reports whether a join of the two copies needs to compare only the marked regions.
func (t Tokens) Match(other Tokens) bool {
	_, has := t.sharedWith(other)
	return has
}

// Behind reports whether the other copy has seen renewals that this one has forgotten, as after the return to a snapshot.
func (t Tokens) Behind(other Tokens) bool {
	return t.count() > 0 && other.Held.Count > t.count()
}

func (t Tokens) count() uint64 { return max(t.Held.Count, t.Offered.Count) }

// next returns a new token for this copy and another, which have joined in an epoch.
func (t Tokens) next(other Tokens, epoch uint64) Token {
	return Token{Count: max(t.count(), other.count(), epoch<<32) + 1, Random: rand.Uint64() | 1}
}

// givenUp returns tokens that match no others.
func (t Tokens) givenUp() Tokens {
	return Tokens{Held: Token{Count: t.Held.Count}, Offered: Token{Count: t.Offered.Count}}
}
