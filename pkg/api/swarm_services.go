package api

// DockerServiceKind is the kind of the records that Docker's API stores with each change of a service, by its ID.
const DockerServiceKind = "docker-service"

// FollowsSwarm reports whether Docker's API has created a service, and has made its present tasks. Clients of that API
// expect Swarm's behaviour.
func (s *Snapshot) FollowsSwarm(svc *Service) bool {
	r := s.Records[(&Record{Kind: DockerServiceKind, ID: string(svc.ID)}).Key()]
	return r != nil && r.Meta.Created == svc.Meta.Created && r.Meta.Modified >= svc.SpecVersion
}
