/* SPDX-License-Identifier: (GPL-2.0-only OR BSD-2-Clause) */
/* The path of a client's packet at TC on the ingress node: balance chooses the backend,
 * forward prepares the packet, and to_backend sends it to the backend's node.
 */
#ifndef ORCH_FORWARD_H
#define ORCH_FORWARD_H

#include "deliver.h"
#include "split.h"

/* Sends a client's packet from the ingress node to the chosen backend. */
static __always_inline int to_backend(struct __sk_buff *skb, const struct node_config *cfg,
				      struct packet *p, struct target *t)
{
	if (t->node == cfg->underlay) {
		t->endpoint = endpoint(t->addr);
		if (!t->endpoint)
			return drop(skb, DROP_NOT_HERE);
		if (peer_keeps_mtu && wire_length(skb, p) + OVERLAY_OVERHEAD > cfg->mtu)
			return answer_error(skb, p, ICMP_FRAG_NEEDED, cfg->mtu - OVERLAY_OVERHEAD,
					    ANSWERED_TOO_BIG);
		return translate(skb, cfg, p, t, cfg->underlay);
	}
	return send_overlay(skb, cfg, p, OVERLAY_CLIENT, t);
}

/* A packet on the loopback device has a route attached, to the node itself. In the task's
 * namespace, kernels before 6.15 would follow that route and search the node's sockets.
 * Setting a tunnel key replaces the route; the key itself means nothing.
 */
static __always_inline void forget_route(struct __sk_buff *skb)
{
	struct bpf_tunnel_key none = {};

	/* The length of the structure in Linux 5.10. */
	bpf_skb_set_tunnel_key(skb, &none, offsetof(struct bpf_tunnel_key, tunnel_label), 0);
}

/* Forwards a client's packet to the target. */
static __always_inline int forward(struct __sk_buff *skb, const struct node_config *cfg,
				   struct packet *p, struct target *t)
{
	/* Direct server return is for clients that enter on the uplink. Tasks and nodes
	 * are reachable only through their own node, and clients of another device may be
	 * known only there.
	 */
	t->dsr = t->dsr && skb->ifindex == uplink_ifindex;
	t->encrypt = cfg->tunnel && (t->encrypt || on_encrypted_network(p->saddr));
	if (p->len > overlay_mtu(cfg, t) && (t->node != cfg->underlay || peer_keeps_mtu) &&
	    p->from_outside && may_split(skb, p))
		return split(skb, p);
	count_target(p, t, tc_packets(skb), skb->len - ETH_HLEN);
	if (skb->ifindex == LOOPBACK_IFINDEX)
		forget_route(skb);
	return to_backend(skb, cfg, p, t);
}

/* Sends a client's packet to a backend of the frontend. Without a backend, a virtual IP
 * refuses the packet; for a published port the kernel does.
 */
static __always_inline int balance(struct __sk_buff *skb, const struct node_config *cfg,
				   struct packet *p, const struct frontend *fe, bool virtual)
{
	/* With a pointer, the verifier would follow the choice once for each map of frontends. */
	const struct frontend copy = {.id = fe->id, .flags = fe->flags};
	struct target t;

	switch (choose_backend(p, &copy, &t)) {
	case CHOSEN:
		return forward(skb, cfg, p, &t);
	case BACKEND_GONE:
		return reset(skb, p, ANSWERED_RESET);
	case REFUSED:
		return forbid(skb, p, t.refusal);
	case WAITS:
		if (is_syn(p))
			count_waiting(copy.id, p->saddr, p->seq);
		tc_count(skb, WAITING);
		return TC_ACT_SHOT;
	case OUTBOUND:
		if (!virtual)
			return PASS;
		/* fallthrough */
	default:
		return virtual ? answer_error(skb, p, ICMP_PORT_UNREACHABLE, 0, DROP_NO_BACKEND)
			       : pass(skb, PASSED_NO_BACKEND);
	}
}

#endif
