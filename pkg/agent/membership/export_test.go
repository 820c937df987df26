package membership

import "github.com/hashicorp/memberlist"

// UseTransport replaces the member's sockets. It is called before Run.
func (m *Members) UseTransport(t memberlist.Transport) { m.transport = t }
