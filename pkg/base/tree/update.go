package tree

import (
	"cmp"
	"context"
	"errors"
	"io"
)

// Update makes the directory to equal to from, on this machine. It is a Send and a Receive, and has their contract.
func Update(ctx context.Context, from, to string, previous Baseline, urgent bool) (Baseline, error) {
	receiverIn, senderOut := io.Pipe()
	senderIn, receiverOut := io.Pipe()
	received := make(chan error, 1)
	go func() {
		err := Receive(ctx, to, urgent, receiverIn, receiverOut, func() { receiverOut.Close() })
		receiverOut.CloseWithError(err)
		receiverIn.CloseWithError(err)
		received <- err
	}()
	next, sendErr := Send(ctx, from, previous, urgent, senderIn, senderOut)
	senderOut.Close()
	go func() { _, _ = io.Copy(io.Discard, senderIn) }() // after an early failure, the receiver may still write
	receiveErr := <-received
	if errors.Is(sendErr, ErrIncomplete) {
		return next, cmp.Or(receiveErr, sendErr)
	}
	if sendErr != nil {
		return next, errors.Join(sendErr, receiveErr)
	}
	return next, receiveErr
}
