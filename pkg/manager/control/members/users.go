package members

import (
	"cmp"
	"context"
	"crypto/x509"
	"fmt"
	"slices"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/manager/feature"
	"github.com/orch-dev/orch/pkg/pki"
	"github.com/orch-dev/orch/pkg/rpc"
)

// Users lists the people who may call from machines that are not nodes.
func (s *Server) Users(context.Context, *api.Empty) (*api.UserList, error) {
	return &api.UserList{Users: append([]api.User{}, s.Replica.Snapshot().Cluster.Users...)}, nil
}

// AddUser creates a user, or renews one, and signs their certificate. The key stays with the
// caller.
func (s *Server) AddUser(ctx context.Context, req *api.AddUserRequest) (*api.UserAccess, error) {
	if err := api.ValidateName("user", req.Name); err != nil {
		return nil, err
	}
	if _, err := pki.RequestKey(req.Request); err != nil {
		return nil, err
	}
	snap := s.Replica.Snapshot()
	user := api.User{ID: api.NodeID(s.NewID()), Name: req.Name, Role: req.Role, Scope: req.Scope, CreatedAt: s.Now(), Issuer: snap.Cluster.Issuer().ID()}
	if _, err := withUser(snap.Cluster.Users, &user, req.Renew); err != nil {
		return nil, err
	}
	certificate, ends, err := s.certifyUser(ctx, snap, req.Request, user.ID)
	if err != nil {
		return nil, err
	}
	user.Expires = ends
	ctx = s.outlastingOwnAccess(ctx, req.Name)
	return feature.Respond(ctx, s.Manager, feature.ClusterWrite(ctx, func(snap *api.Snapshot, next *api.Cluster) (_ *api.UserAccess, err error) {
		if err := checkCallerExists(ctx, snap); err != nil {
			return nil, err
		}
		user.Role, user.Scope = req.Role, req.Scope // a renewal keeps those of the newest state
		if next.Users, err = withUser(next.Users, &user, req.Renew); err != nil {
			return nil, err
		}
		access := &api.UserAccess{Cluster: snap.Cluster.ID, User: user, Certificate: *certificate, Managers: snap.ManagerAddrs()}
		if user.Role != api.UserDeployer {
			return access, nil
		}
		return access, checkNewStacks(snap, &user)
	}))
}

// certifyUser is Certify for a user. It also returns when the certificate ends.
func (s *Server) certifyUser(ctx context.Context, snap *api.Snapshot, request []byte, id api.NodeID) (*api.Certificate, time.Time, error) {
	certificate, err := s.Certify(ctx, snap, request, api.RoleUser, id)
	if err != nil {
		return nil, time.Time{}, err
	}
	leaf, err := x509.ParseCertificate(certificate.Node)
	if err != nil {
		return nil, time.Time{}, fmt.Errorf("read the new certificate: %w", err)
	}
	return certificate, leaf.NotAfter, nil
}

// withUser returns a copy of the list with a user added, or with Renew, replaced.
func withUser(users []api.User, user *api.User, renew bool) ([]api.User, error) {
	at, there := slices.BinarySearchFunc(users, user.Name, func(u api.User, name string) int { return cmp.Compare(u.Name, name) })
	switch {
	case renew && !there:
		return nil, noUser(user.Name)
	case renew && user.Role == "":
		user.Role = users[at].Role
	case !renew && there:
		return nil, api.Errorf(api.CodeConflict, "user %s exists: to issue a new certificate, use `orch user renew`", user.Name)
	case !renew && len(users) >= api.MaxUsers:
		return nil, api.Errorf(api.CodeInvalid, "the cluster has %d users, which is the maximum: remove one first", api.MaxUsers)
	}
	if renew && user.Role == api.UserDeployer && user.Scope == nil {
		user.Scope = users[at].Scope
	}
	if err := checkRole(user); err != nil {
		return nil, err
	}
	users = slices.Clone(users)
	if there {
		users[at] = *user
		return users, nil
	}
	return slices.Insert(users, at, *user), nil
}

// checkRole refuses an unknown role, and a scope that does not go with the role.
func checkRole(user *api.User) error {
	switch {
	case user.Role == api.UserDeployer:
		return cmp.Or(user.Scope, &api.Scope{}).Validate()
	case user.Role != api.UserAdmin && user.Role != api.UserViewer:
		return api.Errorf(api.CodeInvalid, "unknown user role %q: use admin, deployer or viewer", user.Role)
	case user.Scope != nil:
		return api.Errorf(api.CodeInvalid, "the role %s cannot be limited to stacks: give --role deployer", user.Role)
	}
	return nil
}

// checkNewStacks refuses to give a deployer a stack with a trusted proxy. The deployer may keep such a stack: the admin
// who trusted the service was warned.
func checkNewStacks(snap *api.Snapshot, deployer *api.User) error {
	var had []string
	for _, old := range snap.Cluster.Users {
		if old.Name == deployer.Name && old.Scope != nil {
			had = old.Scope.Stacks
		}
	}
	for _, svc := range api.Sorted(snap.Services) {
		gains := slices.Contains(deployer.Scope.Stacks, svc.Stack) && !slices.Contains(had, svc.Stack)
		if gains && snap.Cluster.TrustsService(svc.ID) {
			return api.Errorf(api.CodeConflict, "service %s is a trusted proxy, so with the stack %s, user %s could claim any client's address: "+
				"move that service to a stack of its own, or take it out of --trusted-proxies first", svc.Spec.Name, svc.Stack, deployer.Name)
		}
	}
	return nil
}

// UpdateUser changes the stacks and the grants of a deployer.
func (s *Server) UpdateUser(ctx context.Context, req *api.UpdateUserRequest) (*api.User, error) {
	return feature.Respond(ctx, s.Manager, feature.ClusterWrite(ctx, func(snap *api.Snapshot, next *api.Cluster) (*api.User, error) {
		at := slices.IndexFunc(next.Users, func(u api.User) bool { return u.Name == req.Name })
		if at < 0 {
			return nil, noUser(req.Name)
		}
		user := next.Users[at]
		if user.Scope == nil {
			return nil, api.Errorf(api.CodeInvalid, "user %s has the role %s, without stacks or grants: change the role with `orch user renew %[1]s --role deployer --stack STACK`", user.Name, user.Role)
		}
		stacks, noStack := edited(user.Scope.Stacks, req.Add.Stacks, req.Remove.Stacks)
		grants, noGrant := edited(user.Scope.Grants, req.Add.Grants, req.Remove.Grants)
		user.Scope = &api.Scope{Stacks: stacks, Grants: grants}
		next.Users = slices.Clone(next.Users)
		next.Users[at] = user
		return &user, cmp.Or(noStack, noGrant, user.Scope.Validate(), checkNewStacks(snap, &user))
	}))
}

// edited returns a sorted copy of a user's list with some entries added and others removed.
func edited[T ~string](list, add, remove []T) ([]T, error) {
	for _, entry := range remove {
		if !slices.Contains(list, entry) {
			return nil, api.Errorf(api.CodeNotFound, "the user does not have %q (see `orch user ls`)", entry)
		}
	}
	kept := slices.DeleteFunc(slices.Clone(list), func(entry T) bool { return slices.Contains(remove, entry) })
	return slices.Compact(slices.Sorted(slices.Values(append(kept, add...)))), nil
}

// renewUser issues a user's next certificate, and stores its end and its authority. Every user may renew, so a
// renewal that gains less than a tenth of the certificate's life is not stored.
func (s *Server) renewUser(ctx context.Context, id api.NodeID, request []byte) (*api.Certificate, error) {
	snap := s.Replica.Snapshot()
	user, issuer := snap.Cluster.User(id), snap.Cluster.Issuer().ID()
	if user == nil {
		return nil, feature.RemovedUser()
	}
	certificate, ends, err := s.certifyUser(ctx, snap, request, id)
	if err != nil {
		return nil, err
	}
	_, err = s.Replica.CommitPlan(ctx, func(snap *api.Snapshot) ([]api.Change, error) {
		user := snap.Cluster.User(id)
		if user == nil {
			return nil, feature.RemovedUser()
		}
		next := *snap.Cluster
		confirmed := confirmAdmin(ctx, &next)
		gainsLittle := ends.Sub(cmp.Or(user.RenewedUntil, user.Expires)) < ends.Sub(s.Now())/10
		if !confirmed && user.Issuer == issuer && gainsLittle {
			return nil, nil
		}
		if next.Rotation != nil && user.Issuer != issuer {
			rotation := *next.Rotation
			rotation.UserRenewedAt = s.Timestamp()
			next.Rotation = &rotation
		}
		next.Users = slices.Clone(next.Users)
		next.User(id).Issuer, next.User(id).RenewedUntil = issuer, ends
		return []api.Change{{Cluster: &next}}, nil
	})
	return certificate, err
}

func noUser(name string) error {
	return api.Errorf(api.CodeNotFound, "no user is called %q (see `orch user ls`)", name)
}

// RemoveUser removes a user, and ends their running calls.
func (s *Server) RemoveUser(ctx context.Context, req *api.RemoveUserRequest) (*api.Empty, error) {
	ctx = s.outlastingOwnAccess(ctx, req.Name)
	err := s.ChangeCluster(ctx, func(snap *api.Snapshot, next *api.Cluster) error {
		if err := checkCallerExists(ctx, snap); err != nil {
			return err
		}
		i := slices.IndexFunc(next.Users, func(u api.User) bool { return u.Name == req.Name })
		if i < 0 {
			return noUser(req.Name)
		}
		next.Users = slices.Delete(slices.Clone(next.Users), i, i+1)
		return nil
	})
	return &api.Empty{}, err
}

// outlastingOwnAccess returns the context for a call that ends the access of the named user. That commit cancels the
// user's running calls. If the user is the caller, this call must go on, or it would report its own success as a failure.
// Nothing cancels such a call, so its plan must use checkCallerExists.
func (s *Server) outlastingOwnAccess(ctx context.Context, name string) context.Context {
	caller := s.Replica.Snapshot().Cluster.User(rpc.CallerOf(ctx).Node)
	if caller == nil || caller.Name != name {
		return ctx
	}
	return context.WithoutCancel(ctx)
}

// checkCallerExists refuses a user whom another call has removed or renewed meanwhile.
func checkCallerExists(ctx context.Context, snap *api.Snapshot) error {
	if caller := rpc.CallerOf(ctx); caller.Role == api.RoleUser && snap.Cluster.User(caller.Node) == nil {
		return feature.RemovedUser()
	}
	return nil
}
