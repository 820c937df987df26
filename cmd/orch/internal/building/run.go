package building

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/orch-dev/orch/pkg/docker/builds"
	"github.com/orch-dev/orch/pkg/docker/images"
)

// maxBuilds limits the builds that run at one time. Each may need much memory, also on a node.
const maxBuilds = 4

// run runs jobs side by side, and delivers their images one after the other, because they may share layers. The first
// error stops the other builds.
func run(all *engines, jobs []*job) (err error) {
	before, err := existing(all.cmd.Context(), jobs)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(all.cmd.Context())
	defer cancel()
	all.out.begin(jobs)
	slots, ended := make(chan struct{}, maxBuilds), make(chan *job, len(jobs))
	for _, j := range jobs {
		j.done = make(chan struct{})
		go func() {
			j.run(ctx, all.out, slots)
			ended <- j // before a job that waits for this one
			if j.err != nil {
				cancel()
			}
			close(j.done)
		}()
	}
	for range jobs {
		j := <-ended
		if err == nil {
			err = finish(all, j, before[j.engine])
		} else if j.err == nil {
			_ = announce(all, j, before[j.engine]) // so that a node removes the image later
		}
		if err != nil {
			cancel()
		}
	}
	return err
}

// existing returns the images that the jobs' engines have before the first build.
func existing(ctx context.Context, jobs []*job) (map[*engine]images.Existing, error) {
	before := make(map[*engine]images.Existing)
	for _, j := range jobs {
		if before[j.engine] != nil {
			continue
		}
		list, err := j.engine.Existing(ctx)
		if err != nil {
			return nil, j.failed(fmt.Errorf("build image %s: %w", j.build.Name, err))
		}
		before[j.engine] = list
	}
	return before, nil
}

// run builds the image as soon as the job's bases are built, and a slot is free.
func (j *job) run(ctx context.Context, out *output, slots chan struct{}) {
	for _, base := range j.after {
		<-base.done
	}
	slots <- struct{}{}
	defer func() { <-slots }()
	began := time.Now()
	log, end := out.logOf(j)
	j.id, j.err = builds.New(j.engine.Store).Build(ctx, &j.build, log)
	j.took = time.Since(began)
	j.log = end()
}

// finish delivers the image of a job that has ended, and tells the user the result.
func finish(all *engines, j *job, before images.Existing) error {
	all.out.showLog(j)
	if j.err != nil && j.isForeign && all.cmd.Context().Err() == nil {
		return j.failed(fmt.Errorf("%w\nThe engine that builds is %s, and runs steps for %s only by emulation. If that is the cause, "+
			"build on a node of that platform with --build-on NODE", j.err, j.engine.platform, j.build.Platform))
	}
	if j.err != nil {
		return j.failed(j.err)
	}
	if err := announce(all, j, before); err != nil {
		return j.failed(err)
	}
	sent, err := deliver(all, j)
	if err != nil {
		return j.failed(err)
	}
	all.out.result(j, sent)
	return nil
}

// failed adds the job's services and its node to an error.
func (j *job) failed(err error) error {
	noun := "service"
	if len(j.services) > 1 {
		noun = "services"
	}
	return fmt.Errorf("%s %s%s: %w", noun, strings.Join(j.services, ", "), j.engine.where(), err)
}
