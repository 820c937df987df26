package api

// These are the questions about where a task is in its life. Only the orchestrator and the agent, which move a task
// through its states, compare the states themselves. TestTaskQuestions has the answers for each state.

// IsWanted reports whether the leader has not begun to stop the task. The task may have ended by itself.
func (t *Task) IsWanted() bool { return t.Desired == DesiredRun }

// IsPending reports whether the task waits for a node, an address or a dependency.
func (t *Task) IsPending() bool { return t.Status.State == TaskPending }

// AwaitsStart reports whether the task's process is yet to be started. A pending task awaits that too.
func (t *Task) AwaitsStart() bool { return t.Status.State.Before(TaskStarting) }

// IsRunning reports whether the task's process runs, and has passed its health check if it has one.
func (t *Task) IsRunning() bool { return t.Status.State == TaskRunning }

// IsLive reports whether the task is anywhere from pending to running.
func (t *Task) IsLive() bool { return !t.Status.State.Terminal() }

// HasEnded reports whether the task is over for good. An Absent task is not live, but may go on.
func (t *Task) HasEnded() bool { return !t.IsLive() && !t.Absent() }

// IsActive reports whether the task is wanted and live.
func (t *Task) IsActive() bool { return t.IsWanted() && t.IsLive() }

// IsUp reports whether the task is wanted and running.
func (t *Task) IsUp() bool { return t.IsWanted() && t.IsRunning() }

// IsReady reports whether the task's endpoint gets new clients. It still does for a moment after a crash.
func (t *Task) IsReady() bool { return t.Endpoint.State == EndpointReady }

// Serves reports whether the task is running and ready.
func (t *Task) Serves() bool { return t.IsRunning() && t.IsReady() }

// HasAddress reports whether the task has got an address, and has not given it back.
func (t *Task) HasAddress() bool {
	return t.Endpoint.Addr.IsValid() && t.Endpoint.State != EndpointGone
}
