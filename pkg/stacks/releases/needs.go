package releases

import (
	"crypto/sha256"
	"maps"
	"slices"
	"sync"

	"github.com/orch-dev/orch/pkg/api"
)

// needs is the part of a release's content that decides whether a rollback to it is possible.
type needs struct {
	services []neededService
	networks []api.NetworkSpec
	files    []version
}

type neededService struct {
	name      string
	mode      api.NetworkMode
	isGuarded bool // a port has an x-orch.allow
}

// brief is the content without most settings of its services, which take the longest to decode.
type brief struct {
	Services []struct {
		Name  string     `json:"name"`
		Ports []portRule `json:"ports"`
		Task  struct {
			NetworkMode api.NetworkMode `json:"networkMode"`
		} `json:"task"`
	} `json:"services"`
	Networks []api.NetworkSpec `json:"networks"`
	Files    []version         `json:"files"`
}

// portRule is a part of an api.Port.
type portRule struct {
	Allow api.Sources `json:"allow"`
}

// needs decodes a release. The result shares its lists with like where they are equal, as they are in most releases.
func (s stored) needs(like needs) (needs, error) {
	var b brief
	if _, err := readAs(s, &b); err != nil {
		return needs{}, err
	}
	n := needs{networks: b.Networks, files: b.Files}
	for _, svc := range b.Services {
		isGuarded := slices.ContainsFunc(svc.Ports, func(p portRule) bool { return p.Allow.Restricts() })
		n.services = append(n.services, neededService{svc.Name, svc.Task.NetworkMode, isGuarded})
	}
	if slices.Equal(n.services, like.services) {
		n.services = like.services
	}
	isSame := func(a, b version) bool { return a.ID == b.ID && a.name() == b.name() && a.External == b.External }
	if slices.EqualFunc(n.files, like.files, isSame) {
		n.files = like.files
	}
	return n, nil
}

// knownNeeds remembers the needs of the releases that a history has listed, so that each is decoded once. An entry
// counts only for the same data, whichever leader has stored them. The zero value is empty.
type knownNeeds struct {
	mu   sync.Mutex
	byID map[api.FileID]summedNeeds
}

type summedNeeds struct {
	needs
	sum [sha256.Size]byte // of the release's data
}

// of is like stored.needs. The caller must not change the result.
func (k *knownNeeds) of(s stored, like needs) (needs, error) {
	sum := sha256.Sum256(s.Data)
	k.mu.Lock()
	defer k.mu.Unlock()
	if known := k.byID[s.ID]; known.sum == sum {
		return known.needs, nil
	}
	n, err := s.needs(like)
	if err != nil {
		return n, err
	}
	if k.byID == nil {
		k.byID = make(map[api.FileID]summedNeeds)
	}
	k.byID[s.ID] = summedNeeds{n, sum}
	return n, nil
}

// forgetRemoved drops the releases that a state does not have.
func (k *knownNeeds) forgetRemoved(snap *api.Snapshot) {
	k.mu.Lock()
	defer k.mu.Unlock()
	maps.DeleteFunc(k.byID, func(id api.FileID, _ summedNeeds) bool { return snap.Files[id] == nil })
}
