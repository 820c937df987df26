package contexts

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"maps"
	"net/netip"
	"os"
	"reflect"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/shell"
	"github.com/orch-dev/orch/pkg/pki"
	"github.com/orch-dev/orch/pkg/rpc"
)

// Opened is a context that a command uses.
type Opened struct {
	contexts *Store // nil for the context of Variable
	Name     string
	Access   *Access
	own      *pki.Credentials
	Client   *rpc.UserClient
	tunnel   *tunnel // nil without ssh
	avoided  []api.NodeID
	written  string // the access file that replaces Variable
}

// Renew stores a new certificate in the context if that is due, or if the cluster's certificate
// authority changes. A variable cannot be renewed: the error then says what to do.
func (o *Opened) Renew(ctx context.Context) error {
	if o.contexts == nil {
		return o.ending(time.Now())
	}
	if time.Now().Before(o.own.RenewAt()) && !o.Client.Outdated() {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	next, err := o.renewed(ctx)
	if err != nil {
		return err
	}
	return o.store(next)
}

// renewed returns the access with a new key and its certificate.
func (o *Opened) renewed(ctx context.Context) (*Access, error) {
	next := *o.Access
	var err error
	if next.Key, err = pki.NewKey(rand.Reader); err != nil {
		return nil, err
	}
	request, err := pki.Request(next.Key)
	if err != nil {
		return nil, err
	}
	issued, err := rpc.Do(ctx, o.Client.Client, api.CallRenew, &api.RenewRequest{Request: request})
	if err != nil {
		return nil, fmt.Errorf("renew the certificate of context %s: %w", o.Name, err)
	}
	next.Certificate = *issued
	_, err = next.credentials()
	return &next, err
}

func (o *Opened) store(next *Access) error {
	return o.update(func(r *Access) { r.Key, r.Certificate = next.Key, next.Certificate })
}

// SwitchAuthority stores a certificate of the cluster's next authority, and gives o a client with it. A variable
// cannot be changed, so its access goes into a new file of the working directory, whose name is returned.
func (o *Opened) SwitchAuthority(ctx context.Context) (file string, _ error) {
	next, err := o.renewed(ctx)
	if err != nil {
		return "", err
	}
	if o.contexts == nil {
		file, err = o.writeFile(next)
	} else {
		err = o.store(next)
	}
	if err != nil {
		return "", err
	}
	if err := o.reconnect(next); err != nil {
		return file, err
	}
	_, err = o.renewed(ctx) // see api.RotateAuthorityRequest.AwaitAdmin
	return file, err
}

// writeFile writes the access file of this command. It returns the file's name only the first time.
func (o *Opened) writeFile(next *Access) (created string, _ error) {
	data, err := json.MarshalIndent(next, "", "  ")
	if err != nil {
		return "", err
	}
	if o.written == "" {
		created = fmt.Sprintf("%s-%s.orch", next.User.Name, time.Now().Format("20060102-150405"))
		o.written = created
	}
	return created, WriteFile(o.written, data)
}

// Avoid gives o a client that uses none of these nodes. Their machines also leave the context's ssh destinations,
// because a login there could give the intruder a password or a forwarded agent. The last destination stays.
func (o *Opened) Avoid(nodes []api.CompromisedNode) error {
	next := *o.Access
	next.SSH = maps.Clone(next.SSH)
	for _, n := range nodes {
		o.avoided = append(o.avoided, n.ID)
		if len(next.SSH) > 1 {
			delete(next.SSH, n.Addr.String())
		}
	}
	if len(next.SSH) == len(o.Access.SSH) {
		return o.reconnect(&next)
	}
	var err error
	if o.tunnel, err = newTunnel(&next); err != nil {
		return err
	}
	if o.contexts != nil {
		_ = o.update(func(r *Access) { r.SSH = next.SSH }) // a read-only context must not delay the lock-out
	}
	return o.reconnect(&next)
}

// ForgetSSH removes a node's machine from the stored context's ssh destinations. It fails for the last one.
func (o *Opened) ForgetSSH(addr netip.Addr) error {
	destination, isUsed := o.Access.SSH[addr.String()]
	switch {
	case !isUsed:
		return nil
	case len(o.Access.SSH) == 1:
		return fmt.Errorf("the context %s connects only through %s: name the remaining machines with `orch context update %[1]s --ssh DESTINATION...`", shell.Word(o.Name), destination)
	}
	return o.update(func(r *Access) { delete(r.SSH, addr.String()) })
}

// reconnect replaces the client by one with this access. The new client also knows the managers that the old one has learned.
func (o *Opened) reconnect(access *Access) error {
	own, err := access.credentials()
	if err != nil {
		return err
	}
	o.LearnManagers()
	next := *access
	if named := o.Client.Managers(); len(named) > 0 {
		next.learn(named)
	}
	client := rpc.NewUserClient(own, next.Managers)
	client.Advice = o.Client.Advice
	client.Avoid(o.avoided)
	if o.tunnel != nil {
		client.UseTunnel(o.tunnel.dial)
	}
	o.Client.Close()
	o.Access, o.own, o.Client = &next, own, client
	return nil
}

// LearnManagers stores the managers that the cluster's responses have named. A context that cannot be written
// stays as it is, without an error: the command has worked, and each later one would repeat the warning.
func (o *Opened) LearnManagers() {
	current, next := o.Client.Managers(), *o.Access
	if len(current) == 0 || o.contexts == nil {
		return
	}
	learn := func(r *Access) {
		if r.learn(current); o.tunnel != nil {
			r.LastSSH = o.tunnel.lastUsed()
		}
	}
	if learn(&next); reflect.DeepEqual(&next, o.Access) {
		return
	}
	// A rename would also replace a read-only file, or a link to a file that something else manages.
	if info, err := os.Lstat(o.contexts.File(o.Name)); err == nil && info.Mode().IsRegular() && info.Mode()&0o200 != 0 {
		_ = o.update(learn)
	}
}

// update changes the stored context, unless it has been replaced by another user's since it was opened.
func (o *Opened) update(change func(*Access)) error {
	return o.contexts.Update(o.Name, func(r *Access) {
		if r.Cluster == o.Access.Cluster && r.User.ID == o.Access.User.ID {
			change(r)
		}
	})
}

// Open loads a context, and makes a client for its managers.
func (c *Store) Open(name string) (*Opened, error) {
	r, err := c.Load(name)
	if err != nil {
		return nil, err
	}
	o, err := r.open(name)
	if err != nil {
		return nil, err
	}
	o.contexts = c
	o.Client.Advice = fmt.Sprintf("no manager of context %s responds; if the managers have other addresses now, name one with `orch context update %s --manager HOST`", name, shell.Word(name))
	if o.tunnel != nil {
		o.Client.Advice = fmt.Sprintf("no manager of context %s responds through ssh; if the machines have other addresses now, name them with `orch context update %s --ssh DESTINATION...`", name, shell.Word(name))
	}
	return o, nil
}

// open makes a client for the managers.
func (r *Access) open(name string) (*Opened, error) {
	own, err := r.credentials()
	if err != nil {
		return nil, err
	}
	o := &Opened{Name: name, Access: r, own: own, Client: rpc.NewUserClient(own, r.Managers)}
	if len(r.SSH) > 0 {
		if o.tunnel, err = newTunnel(r); err != nil {
			return nil, fmt.Errorf("context %s: %w", name, err)
		}
		o.Client.UseTunnel(o.tunnel.dial)
	}
	return o, nil
}
