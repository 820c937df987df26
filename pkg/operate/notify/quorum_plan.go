package notify

import (
	"slices"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/operate/notify/send"
	"github.com/orch-dev/orch/pkg/plan/news"
)

// turn is how long a manager has to report the loss before the next one tries. The first may not reach the target.
const turn = send.Timeout + 10*time.Second

// quorumPatience is how long a manager must be without a leader before it reports that. An ordinary election is shorter.
func quorumPatience(after, election time.Duration) time.Duration {
	return max(after, 5*time.Second, 5*election)
}

// quorumView is what a manager knows when it decides about one target.
type quorumView struct {
	self       api.NodeID
	target     string
	told       bool // this manager has reported the loss
	patience   time.Duration
	leaderless news.Timer
	others     map[api.NodeID]*api.QuorumWatch // the managers that answer
}

type quorumAction int

const (
	stay quorumAction = iota
	tellLoss
	tellEnd
	standBack    // another manager has reported the loss, or has a leader
	leaveToOther // another manager has reported the loss too, and will report the end
)

// needsOthers reports whether a message may be due, so that the other managers must be asked.
func (v quorumView) needsOthers() bool {
	return v.told && !v.leaderless.Holds || !v.told && v.leaderless.Due(v.patience)
}

// decide lets the managers take turns in the order of their IDs.
func (v quorumView) decide() quorumAction {
	var ahead time.Duration
	for id, other := range v.others {
		told := slices.Contains(other.Told, v.target)
		switch {
		case v.told && told && id < v.self:
			return leaveToOther
		case !v.told && (told || other.HasLeader):
			return standBack
		case id < v.self:
			ahead += turn
		}
	}
	switch {
	case v.told && !v.leaderless.Holds && v.leaderless.Gone >= v.patience:
		return tellEnd
	case !v.told && v.leaderless.Due(v.patience+ahead):
		return tellLoss
	}
	return stay
}
