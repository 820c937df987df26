package blockdev

import (
	"bufio"
	"encoding/gob"
	"errors"
	"fmt"
	"io"
	"time"
)

// The link Resync carries calls of the primary and the second copy's answers, one at a time, in gob. Bytes of the
// image follow a message as they are. Processes of later versions must understand all this: fields may be added.

type callKind string

const (
	// callBegin compares the tokens. The answer has the second copy's marks if they match, or else its written regions.
	callBegin   callKind = "begin"
	callWritten callKind = "written" // the answer has the written regions
	callSums    callKind = "sums"
	callPatch   callKind = "patch" // overwrites pieces of the region of the last callSums
	callRead    callKind = "read"  // a block follows the answer
	callRenew   callKind = "renew"
	// callFinish ends a join: the second copy flushes its image, takes the token, and clears its marks.
	callFinish callKind = "finish"
)

type call struct {
	Kind   callKind
	Tokens Tokens // with callBegin
	Token  Token  // with callRenew and callFinish
	Region region // with callSums and callPatch
	Offset int64  // with callRead
	// With callPatch, the pieces of Data follow, and those of Zeroes do not. The old content of Save is kept in files.
	Data, Zeroes, Save pieceSet
	Flush              bool
}

type answer struct {
	Failure    string
	Tokens     Tokens
	Regions    regionSet
	Sums       *pieceSums
	Unreadable pieceSet // with Sums; with callRead, not 0 if no block follows
	Scans      int      // see scans
}

// peer is one end of the link Resync.
type peer struct {
	link    *link
	in      *bufio.Reader
	out     *bufio.Writer
	encoder *gob.Encoder
	decoder *gob.Decoder
}

func newPeer(l *link) *peer {
	p := &peer{link: l, in: bufio.NewReader(l), out: bufio.NewWriter(l)}
	p.encoder, p.decoder = gob.NewEncoder(p.out), gob.NewDecoder(p.in)
	return p
}

// ask sends a call. data is its region, if it has pieces of Data.
func (p *peer) ask(c call, data []byte) error {
	_ = p.link.SetDeadline(time.Now().Add(p.link.Stall))
	if err := p.encoder.Encode(c); err != nil {
		return linkError(err)
	}
	for from, to := range c.Data.runs() {
		_, _ = p.out.Write(data[from:to]) // Flush has the error
	}
	return linkError(p.out.Flush())
}

// hear returns the answer to the last call.
func (p *peer) hear() (a answer, _ error) {
	_ = p.link.SetDeadline(time.Now().Add(p.link.Stall))
	if err := p.decoder.Decode(&a); err != nil {
		return a, linkError(err)
	}
	if a.Failure != "" {
		return a, fmt.Errorf("%w: %s", errReply, a.Failure)
	}
	return a, nil
}

func (p *peer) call(c call, data []byte) (answer, error) {
	if err := p.ask(c, data); err != nil {
		return answer{}, err
	}
	return p.hear()
}

var errUnreadableThere = errors.New("the second copy cannot read the block either")

// readBlock fills block from the second copy.
func (p *peer) readBlock(block []byte, offset int64) error {
	a, err := p.call(call{Kind: callRead, Offset: offset}, nil)
	if err != nil {
		return err
	}
	if a.Unreadable != 0 {
		return errUnreadableThere
	}
	_, err = io.ReadFull(p.in, block)
	return linkError(err)
}

// linkError describes an error of a link's connection. err may be nil.
func linkError(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("the link has ended: %w", err)
}
