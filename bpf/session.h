/* SPDX-License-Identifier: (GPL-2.0-only OR BSD-2-Clause) */
/* Sessions: the backend's node remembers each translated flow, so that replies get back
 * their original source and return through the ingress node.
 *
 * The key has the addresses that the backend sees: {client, backend}. Two flows can need
 * the same key, when one client port reaches one backend through two frontends or through
 * two addresses of one frontend. The later flow then gets another client port. The
 * candidates are computed from the flow's own addresses and ports, so that its next packet
 * finds the same port. The client's address never changes, with two exceptions. If the
 * client is the backend itself, the backend sees the frontend's address, because no host
 * accepts packets from its own address. If the client is on a node's loopback address, the
 * backend sees the node's address.
 *
 * Tasks, and the processes of the backend's own node, can also connect to the backend
 * directly, from the same port at the same time. Direct connections have no session. So
 * connections through a frontend get a client port from the other half of the port range:
 * see shifted_port.
 *
 * As with flows, a new session enters a brief_ map, which evicts. The client's next packet
 * that is not a SYN promotes the session to a map that never evicts, until the connection
 * is closed.
 *
 * Short UDP exchanges, such as those of DNS, must not fill the lasting map, nor evict another
 * task's session from the brief one. So a task may promote a few UDP sessions in each tick,
 * which are all sessions of most tasks. All tasks together have such an allowance too. Further
 * sessions are promoted by a client's datagram once they have outlasted their first tick.
 */
#ifndef ORCH_SESSION_H
#define ORCH_SESSION_H

#include "rewrite.h"

#define ALTERNATIVE_PORTS 8
#define IPV6_SHARE 4	/* ipv6Share of pkg/net/dataplane */
#define NODE_ALLOWANCES 8 /* of tasks; they fill half of the lasting map */
#define PRIVILEGED 1024 /* lower ports are reserved for privileged processes on most systems */

/* An expired session's key may be reused by another flow. */
static __always_inline bool session_expired(const struct session *s, __u8 proto, __u32 now)
{
	__u32 idle = idle_ticks(s->seen, now);

	if (proto == IPPROTO_UDP)
		return idle > ticks_udp_idle;
	if (is_over(s->flags))
		return idle > TICKS_TCP_CLOSED;
	return !(s->flags & SEEN_ESTABLISHED) && idle > TICKS_TCP_OPENING;
}

static __always_inline struct session *session_lookup(const struct packet *p,
						      const struct session6_key *key, bool *brief)
{
	struct session *s;

	if (p->v6)
		s = bpf_map_lookup_elem(MAP_FOR(p, sessions6), key);
	else if (p->proto == IPPROTO_UDP)
		s = bpf_map_lookup_elem(&udp_sessions, &key->k);
	else
		s = look_up_directly(&sessions, &key->k);
	*brief = !s;
	if (s)
		return s;
	if (p->v6)
		return bpf_map_lookup_elem(MAP_FOR(p, brief_sessions6), key);
	if (p->proto == IPPROTO_UDP)
		return bpf_map_lookup_elem(&udp_brief_sessions, &key->k);
	return look_up_directly(&brief_sessions, &key->k);
}

/* In IPv6 the 32-bit forms of the addresses are compared. That is enough: only two
 * destinations on the cluster's own nodes with the same hash would be confused.
 */
static __always_inline bool session_matches(const struct session *s, const struct packet *p)
{
	return s->client == p->saddr && s->client_port == p->sport && s->dest == p->daddr &&
	       s->dest_port == p->dport;
}

/* The last candidate, as a last resort, is the client's own port. */
static __always_inline __be16 alternative_port(const struct packet *p, __u32 i)
{
	if (i > ALTERNATIVE_PORTS)
		return p->sport;
	return bpf_htons(1024 + flow_hash(p, i) % (65536 - 1024));
}

/* Does shifted_port produce such ports? By default, Linux chooses local ports from 32768
 * to 60999, so direct connections rarely use them.
 */
static __always_inline bool is_shifted(__be16 port) { return bpf_ntohs(port) < 0x8000; }

/* Maps a port to the other half of the range, one to one. Privileged ports stay as they
 * are, and no other port becomes privileged.
 */
static __always_inline __be16 shifted_port(__be16 port)
{
	__u16 to = bpf_ntohs(port) ^ 0x8000;

	if (bpf_ntohs(port) < PRIVILEGED)
		return port;
	return bpf_htons(to < PRIVILEGED ? to + (65536 - PRIVILEGED) : to);
}

enum found {
	TAKEN, /* by other flows, as are all alternatives */
	VACANT,
	FOUND,
};

/* Gives the key in scratch memory the packet's i-th alternative port, and looks it up. Not static:
 * see struct scratch.
 */
__noinline int try_alternative(__u32 i, __u32 now)
{
	struct scratch *r = scratch();
	struct session *s;
	bool brief;

	if (!r)
		return TAKEN;
	r->key.k.client_port = alternative_port(&r->packet, i);
	s = session_lookup(&r->packet, &r->key, &brief);
	if (s && session_matches(s, &r->packet))
		return FOUND;
	return !s || session_expired(s, r->packet.proto, now) ? VACANT : TAKEN;
}

/* Finds the session of the packet in scratch memory, or a free key for a new session, and
 * leaves the key there. Not static (see struct scratch): when it was inlined into each
 * caller, its branches were half of the verifier's work.
 */
__noinline int session_search(void)
{
	struct session6_key *key;
	struct scratch *r = scratch();
	__u32 now = now_ticks();
	bool brief, direct, vacant = true;
	__be16 free_port;
	struct packet *p;
	struct session *s;

	if (!r)
		return TAKEN;
	key = &r->key;
	p = &r->packet;
	s = session_lookup(p, key, &brief);
	free_port = key->k.client_port;
	direct = free_port != p->sport; /* see session_open */
	if (s && session_matches(s, p))
		return FOUND;
	if (s && !session_expired(s, p->proto, now))
		vacant = false;
	else if (is_syn(p))
		return VACANT;
#pragma unroll
	for (__u32 i = 1; i <= ALTERNATIVE_PORTS + 1; i++) {
		enum found found = try_alternative(i, now);

		if (found == FOUND)
			return FOUND;
		if (!vacant && found == VACANT &&
		    (!direct || is_shifted(key->k.client_port) || i > ALTERNATIVE_PORTS)) {
			vacant = true;
			free_port = key->k.client_port;
		}
	}
	key->k.client_port = free_port;
	return vacant ? VACANT : TAKEN;
}

/* The same for a key in the caller's memory. */
static __always_inline enum found session_find(struct session6_key *key)
{
	struct scratch *r = scratch();
	enum found found;

	if (!r)
		return TAKEN;
	r->key = *key;
	found = session_search();
	*key = r->key;
	return found;
}

static __always_inline void session_update(struct session *s, const struct packet *p,
					   bool from_client, __u32 now)
{
	if (p->error)
		return;
	if (s->seen != now) {
		s->seen = now;
		if (p->proto == IPPROTO_UDP)
			add_flags(&s->flags, SEEN_LATER);
	}
	if (p->proto != IPPROTO_TCP)
		return;
	if (p->tcp & TCP_RST)
		add_flags(&s->flags, from_client ? SEEN_RST_CLIENT : SEEN_RST_BACKEND);
	if (p->tcp & TCP_FIN)
		add_flags(&s->flags, from_client ? SEEN_FIN_CLIENT : SEEN_FIN_BACKEND);
	if (from_client && !(p->tcp & TCP_SYN))
		add_flags(&s->flags, SEEN_ESTABLISHED);
}

/* The newest packet decides, so that open flows follow a changed setting. */
static __always_inline void session_set_dsr(struct session *s, bool dsr)
{
	if (!(s->flags & SEEN_DSR) == dsr)
		s->flags ^= SEEN_DSR;
}

/* The source address that the backend sees. */
static __always_inline struct address
visible_client(const struct node_config *cfg, const struct packet *p, __be32 backend, __be32 via)
{
	if (p->saddr == backend)
		return (struct address){p->daddr, p->daddr6};
	if (is_loopback(p->saddr))
		return address_for(cfg, p, via);
	return (struct address){p->saddr, p->saddr6};
}

/* Is the client another machine with an unused address of the pool? User space deletes the
 * sessions of tasks that have gone, and must keep this client's. Only tasks reach virtual IPs.
 */
static __always_inline bool is_outsider(const struct node_config *cfg, const struct packet *p)
{
	return in_pool(cfg, p->saddr) && !in_pool(cfg, p->daddr) &&
	       !bpf_map_lookup_elem(&endpoints, &p->saddr);
}

/* A function of its own, because translate has little stack left. */
static __noinline bool session_create(const struct node_config *cfg, const struct packet *p,
				      const struct session6_key *key, __be32 via, bool dsr)
{
	bool may_last =
	    p->proto == IPPROTO_UDP; /* an idle session may still be in the lasting map */
	struct session6 fresh = {.s = {.client = p->saddr,
				       .client_port = p->sport,
				       .dest = p->daddr,
				       .dest_port = p->dport,
				       .via = via,
				       .seen = now_ticks(),
				       .flags = dsr ? SEEN_DSR : 0},
				 .client = p->saddr6,
				 .dest = p->daddr6};

	if (is_outsider(cfg, p))
		fresh.s.flags |= SEEN_OUTSIDER;
	session_update(&fresh.s, p, true, fresh.s.seen);
	if (!p->v6) {
		if (may_last)
			bpf_map_delete_elem(&udp_sessions, &key->k);
		return !bpf_map_update_elem(MAP_FOR(p, brief_sessions), &key->k, &fresh.s, BPF_ANY);
	}
	if (may_last)
		bpf_map_delete_elem(&udp_sessions6, key);
	return !bpf_map_update_elem(MAP_FOR(p, brief_sessions6), key, &fresh, BPF_ANY);
}

/* Moves a session to the map that never evicts. */
static __noinline int session_promote(const struct packet *p, const struct session6_key *key)
{
	long full = 0;
	void *s;

	if (p->v6) {
		s = bpf_map_lookup_elem(MAP_FOR(p, brief_sessions6), key);
		if (s)
			full = bpf_map_update_elem(MAP_FOR(p, sessions6), key, s, BPF_ANY);
		if (!full)
			bpf_map_delete_elem(MAP_FOR(p, brief_sessions6), key);
	} else {
		s = bpf_map_lookup_elem(MAP_FOR(p, brief_sessions), &key->k);
		if (s)
			full = bpf_map_update_elem(MAP_FOR(p, sessions), &key->k, s, BPF_ANY);
		if (!full)
			bpf_map_delete_elem(MAP_FOR(p, brief_sessions), &key->k);
	}
	if (full)
		count(FULL_SESSIONS, 1, p->len);
	return 0;
}

/* Moves a closed session back to the map that evicts, for retransmitted packets. */
static __noinline int session_demote(const struct packet *p, const struct session6_key *key)
{
	void *s;

	if (p->v6) {
		s = bpf_map_lookup_elem(&sessions6, key);
		if (s)
			bpf_map_update_elem(&brief_sessions6, key, s, BPF_ANY);
		bpf_map_delete_elem(&sessions6, key);
	} else {
		s = bpf_map_lookup_elem(&sessions, &key->k);
		if (s)
			bpf_map_update_elem(&brief_sessions, &key->k, s, BPF_ANY);
		bpf_map_delete_elem(&sessions, &key->k);
	}
	return 0;
}

static __always_inline struct allowance *allowance_at(__u32 index, __u32 now)
{
	struct allowance *a = bpf_map_lookup_elem(&allowances, &index);

	if (a && a->tick != now)
		*a = (struct allowance){.tick = now};
	return a;
}

/* Reports whether a task may promote another UDP session in this tick, and charges the task and the
 * node. A task's first one is always allowed, so that busy tasks cannot starve a quiet one. IPv6
 * costs more, because its map is smaller. CPUs may race, which lets a few more sessions in. Not
 * static: see struct scratch.
 */
__noinline int has_allowance(__u32 slot, __u32 v6)
{
	__u32 now = now_ticks(), cost = v6 ? IPV6_SHARE : 1;
	struct allowance *node = allowance_at(0, now), *task = allowance_at(1 + slot, now);

	if (!node || !task)
		return false;
	if (task->used && (task->used + cost > udp_allowance ||
			   node->used + cost > NODE_ALLOWANCES * udp_allowance))
		return false;
	task->used += cost;
	node->used += cost;
	return true;
}

/* Does a client's packet promote its session? flags are the session's, with this packet. */
static __always_inline bool promotes(const struct packet *p, const struct target *t,
				     enum seen flags)
{
	if (p->error)
		return false;
	if (p->proto == IPPROTO_UDP)
		return (flags & SEEN_LATER) || has_allowance(t->endpoint->slot, p->v6);
	return !is_over(flags) && !is_syn(p);
}

/* Records a client's packet on its way to a backend, and returns the session's key. The
 * key's client is the source address that the backend must see. Returns false if no key is
 * free.
 */
static __always_inline bool session_open(const struct node_config *cfg, const struct packet *p,
					 const struct target *t, __be32 via,
					 struct session6_key *key)
{
	struct address client = visible_client(cfg, p, t->addr, via);
	__u32 now = now_ticks();
	/* Can the client also connect to the backend directly? Processes of other nodes
	 * (client == via) cannot, but sessions that are open at an upgrade have shifted
	 * ports. Outsiders cannot either, but to tell them from tasks would cost a lookup.
	 */
	bool direct = in_pool(cfg, p->saddr) || client.v4 == cfg->underlay || client.v4 == via;
	enum found found = VACANT;
	struct session *s;
	bool brief;

	__builtin_memset(key, 0, sizeof(*key));
	key->k.client = client.v4;
	key->k.client_port = direct ? shifted_port(p->sport) : p->sport;
	key->k.backend = t->addr;
	key->k.backend_port = t->port;
	key->k.proto = p->proto;
	key->client = client.v6;
	s = session_lookup(p, key, &brief);
	if (s ? !session_matches(s, p) : !is_syn(p)) { /* under another key, or new */
		found = session_find(key);
		s = found == FOUND ? session_lookup(p, key, &brief) : NULL;
	}
	if (!s) {
		if (found == TAKEN || p->error || !session_create(cfg, p, key, via, t->dsr))
			return false;
		if (p->proto == IPPROTO_UDP && promotes(p, t, 0))
			session_promote(p, key);
		return true;
	}
	if (is_syn(p) && brief)
		s->flags &= SEEN_OUTSIDER;
	else if (brief)
		retract_reset(p, &s->flags);
	if (s->via != via)
		s->via = via;
	if (s->flags & SEEN_REFUSED) /* the ingress node has let the client in again */
		s->flags &= ~SEEN_REFUSED;
	/* The ingress node's own ICMP errors enter on its uplink, whatever device the client
	 * uses. So they do not tell whether replies may go directly.
	 */
	if (!p->error)
		session_set_dsr(s, t->dsr);
	session_update(s, p, true, now);
	if (!brief && is_over(s->flags))
		session_demote(p, key);
	else if (brief && promotes(p, t, s->flags))
		session_promote(p, key);
	return true;
}

/* Where the reply of a session goes, and the source that the client must see. */
struct return_path {
	struct address client;
	struct address dest;
	__be16 client_port;
	__be16 dest_port;
	__be32 via;
	bool dsr;
	bool refused;
};

static __always_inline void copy_return_path(const struct packet *p, const struct session6_key *key,
					     const struct session *s, bool brief,
					     struct return_path *back)
{
	struct session6 *wide;

	/* Verifiers before Linux 6.3, unless patched, refuse a helper that may read unset stack. */
	back->client = (struct address){.v4 = s->client};
	back->dest = (struct address){.v4 = s->dest};
	back->client_port = s->client_port;
	back->dest_port = s->dest_port;
	back->via = s->via;
	back->dsr = s->flags & SEEN_DSR;
	back->refused = s->flags & SEEN_REFUSED;
	if (!p->v6)
		return;
	/* Looked up again, so that the verifier knows the map that the pointer is from. */
	wide = brief ? bpf_map_lookup_elem(MAP_FOR(p, brief_sessions6), key)
		     : bpf_map_lookup_elem(MAP_FOR(p, sessions6), key);
	if (wide) {
		back->client.v6 = wide->client;
		back->dest.v6 = wide->dest;
	}
}

/* Finds the session that a task's packet replies to. Returns false if there is none. */
static __noinline bool session_reply(const struct packet *p, struct return_path *back)
{
	struct session6_key key = {.k = {.client = p->daddr,
					 .client_port = p->dport,
					 .backend = p->saddr,
					 .backend_port = p->sport,
					 .proto = p->proto},
				   .client = p->daddr6};
	__u32 now = now_ticks();
	struct session *s;
	bool brief;

	if (!has_ports(p) || is_syn(p))
		return false;
	s = session_lookup(p, &key, &brief);
	if (!s || (session_expired(s, p->proto, now) && !is_reset_unconfirmed(s->flags)))
		return false;
	if ((p->tcp & (TCP_SYN | TCP_ACK)) == (TCP_SYN | TCP_ACK) && is_over(s->flags)) {
		/* A SYN through a frontend would have reopened the session. So the client
		 * has connected to the backend directly, from the same port.
		 */
		if (p->v6)
			bpf_map_delete_elem(&brief_sessions6, &key);
		else
			bpf_map_delete_elem(&brief_sessions, &key.k);
		return false;
	}
	session_update(s, p, false, now);
	copy_return_path(p, &key, s, brief, back);
	if (!brief && is_over(s->flags))
		session_demote(p, &key);
	return true;
}

#endif
