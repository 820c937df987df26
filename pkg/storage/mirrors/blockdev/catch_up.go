package blockdev

import "time"

// progress says how far a join has come.
type progress struct {
	percent int
	sent    int64 // bytes of the image
}

// catchUp is the part of a join that makes the second copy equal. docs/maintainers/mirror-engine.md says why the order
// of its steps matters.
type catchUp struct {
	*pair
	renewEvery time.Duration
	leadWrites func() // lets new writes go to the second copy too
	report     func(progress)

	progress
	done, all int // regions
}

// run returns when both copies are equal and flushed, and have a new token.
func (c *catchUp) run() error {
	setScanning(true)
	defer setScanning(false)
	second, err := c.call(call{Kind: callBegin, Tokens: c.marks.tokens})
	if err != nil {
		return err
	}
	if shared, has := c.marks.tokens.sharedWith(second.Tokens); has {
		err = c.byMarks(second, shared)
	} else {
		err = c.fromNothing(second)
	}
	if err != nil {
		return err
	}
	return c.finish(second.Tokens)
}

// byMarks compares the regions that either copy has marked.
func (c *catchUp) byMarks(second answer, shared Token) error {
	c.foreign = second.Regions.resized(c.size)
	if err := c.renew(callRenew, shared, second.Tokens); err != nil {
		return err
	}
	renewed := time.Now()
	c.leadWrites()
	todo := c.marker.marked() // also each write that the sink has answered
	todo.add(second.Regions)
	c.all = todo.count()
	for r := range todo.within(c.size) {
		if err := c.joinRegion(r); err != nil {
			return err
		}
		if time.Since(renewed) > c.renewEvery {
			renewed = time.Now()
			if err := c.renew(callRenew, c.marks.tokens.Held, Tokens{}); err != nil {
				return err
			}
		}
	}
	return nil
}

// fromNothing compares all that either copy has ever written. That may take an hour, and a commit would have to flush
// the copied data with its own. So the regions without a mark come first, while writes do not wait for the second copy.
func (c *catchUp) fromNothing(second answer) error {
	resting := c.disk.written(c.size)
	resting.add(second.Regions)
	c.all = resting.count()
	resting.remove(c.marker.marked())
	if err := c.joinRegions(resting); err != nil {
		return err
	}
	if _, err := c.call(call{Kind: callPatch, Flush: true}); err != nil {
		return err
	}
	c.leadWrites()
	marked := c.marker.marked() // no mark is cleared during a join, so these cover the writes in the meantime
	c.all = c.done + marked.count()
	return c.joinRegions(marked)
}

func (c *catchUp) joinRegions(regions regionSet) error {
	for r := range regions.within(c.size) {
		if err := c.joinRegion(r); err != nil {
			return err
		}
	}
	return nil
}

// joinRegion makes a region equal, at the pace of a join.
func (c *catchUp) joinRegion(r region) error {
	began := time.Now()
	result, err := c.equalise(r, joining)
	if err != nil {
		return err
	}
	pace(c.ctx, began, joinRate, result.patched.bytes(), result.scans)
	c.done++
	c.sent += result.sent.bytes()
	c.percent = max(c.percent, 100*c.done/(c.all+1))
	c.report(c.progress)
	return nil
}

// finish flushes the primary's image before the second copy forgets its marks, which may be the only ones.
func (c *catchUp) finish(second Tokens) error {
	if err := c.quorum.flush(c.ctx); err != nil { // QEMU connects to the second copy only for a request
		return err
	}
	if err := c.disk.Sync(); err != nil {
		return diskFault(err)
	}
	return c.renew(callFinish, c.marks.tokens.Held, second)
}
