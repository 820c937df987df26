/* SPDX-License-Identifier: (GPL-2.0-only OR BSD-2-Clause) */
/* The last step on the path of a packet at TC: into a task, out of a device, into the
 * overlay, or back to the sender as an error.
 */
#ifndef ORCH_DELIVER_H
#define ORCH_DELIVER_H

#include "frontend.h"
#include "hop.h"
#include "icmp.h"
#include "offload.h"
#include "reset.h"
#include "rewrite.h"
#include "session.h"

/* Set by user space before load: true before Linux 5.12, where bpf_redirect_peer silently
 * drops packets longer than the MTU of the task's device.
 */
const volatile bool peer_keeps_mtu;

/* Into the network namespace of a task on this node. */
static __noinline int deliver(struct __sk_buff *skb, __be32 addr, const struct endpoint *ep)
{
	struct ethhdr *eth = header_at(skb, 0, ETH_HLEN);

	if (!ep->ifindex)
		return drop(skb, DROP_NOT_HERE);
	if (!eth)
		return drop(skb, DROP_REWRITE);
	mac_of(eth->h_dest, addr);
	mac_of(eth->h_source, ep->node);
	if (skb->pkt_type != PACKET_HOST)
		bpf_skb_change_type(skb, 0);
	tc_count(skb, DELIVERED);
	return bpf_redirect_peer(ep->ifindex, 0);
}

/* To the node itself, as if received on its loopback device. */
static __always_inline int to_node(struct __sk_buff *skb)
{
	__u8 none[2 * ETH_ALEN] = {};

	if (bpf_skb_store_bytes(skb, 0, none, sizeof(none), 0))
		return drop(skb, DROP_REWRITE);
	return bpf_redirect(LOOPBACK_IFINDEX, BPF_F_INGRESS);
}

/* The reply is too big for its route. The task gets an ICMP error in the client's name, as
 * from a router. The error enters on the uplink, and follows the flow like any other.
 */
static __noinline int reply_too_big(struct __sk_buff *skb, const struct packet *p, __u16 mtu)
{
	if (!mtu) /* before Linux 5.12 the lookup does not return it */
		mtu = IPV6_MIN_MTU;
	if (!may_answer_error(p) || !(p->v6 ? tc_icmp6_error(skb, p, ICMP_FRAG_NEEDED, mtu)
					    : tc_icmp_error(skb, p, ICMP_FRAG_NEEDED, mtu)))
		return drop(skb, DROP_TOO_BIG);
	tc_count(skb, ANSWERED_TOO_BIG);
	return bpf_redirect(uplink_ifindex, BPF_F_INGRESS);
}

/* Sends the packet as the routing lookup says. */
static __noinline int send_routed(struct __sk_buff *skb, const struct packet *p,
				  const struct bpf_fib_lookup *fib, long rc, enum verdict v)
{
	struct bpf_redir_neigh next = {.nh_family = fib->family};
	/* On a device without Ethernet headers, the kernel counts the packet's header as a
	 * part of its length. Before Linux 5.12, mtu_result is 0.
	 */
	bool fits = rc == BPF_FIB_LKUP_RET_FRAG_NEEDED && p->len <= fib->mtu_result;

	if (rc == BPF_FIB_LKUP_RET_SUCCESS && needs_kernel(fib, true))
		rc = BPF_FIB_LKUP_RET_NO_NEIGH;
	if (rc == BPF_FIB_LKUP_RET_SUCCESS || fits) {
		struct ethhdr *eth = header_at(skb, 0, ETH_HLEN);

		if (!eth)
			return drop(skb, DROP_REWRITE);
		copy_mac(eth->h_dest, fib->dmac);
		copy_mac(eth->h_source, fib->smac);
		tc_count(skb, v);
		return bpf_redirect(fib->ifindex, 0);
	}
	if (rc == BPF_FIB_LKUP_RET_NO_NEIGH) {
		tc_count(skb, v);
		__builtin_memcpy(next.ipv6_nh, fib->ipv6_dst, sizeof(next.ipv6_nh));
		return bpf_redirect_neigh(fib->ifindex, &next, sizeof(next), 0);
	}
	if (rc == BPF_FIB_LKUP_RET_FWD_DISABLED) {
		tc_count(skb, v);
		return bpf_redirect_neigh(uplink_ifindex, NULL, 0, 0);
	}
	if (rc == BPF_FIB_LKUP_RET_NOT_FWDED) {
		tc_count(skb, v);
		return to_node(skb);
	}
	if (rc == BPF_FIB_LKUP_RET_FRAG_NEEDED)
		return reply_too_big(skb, p, fib->mtu_result);
	return drop(skb, DROP_NO_ROUTE);
}

/* Looks up the route in fib and sends the packet. Inlined, because the chain of calls from
 * from_task would otherwise need more stack than older kernels allow.
 */
static __always_inline int route(struct __sk_buff *skb, const struct packet *p,
				 struct bpf_fib_lookup *fib, enum verdict v)
{
	return send_routed(skb, p, fib, bpf_fib_lookup(skb, fib, sizeof(*fib), 0), v);
}

/* To an IPv4 address of the underlay or beyond: see is_local. */
static __noinline int send_out(struct __sk_buff *skb, const struct packet *p, __be32 from,
			       __be32 to, enum verdict v)
{
	struct bpf_fib_lookup fib = {.family = AF_INET, .ifindex = LOOPBACK_IFINDEX};

	fib.l4_protocol = IPPROTO_UDP;
	fib.ipv4_src = from;
	fib.ipv4_dst = to;
	return route(skb, p, &fib, v);
}

/* To the packet's IPv6 destination: see route6. */
static __noinline int send_out6(struct __sk_buff *skb, const struct packet *p, enum verdict v)
{
	struct bpf_fib_lookup fib = {.family = AF_INET6, .ifindex = LOOPBACK_IFINDEX};

	__builtin_memcpy(fib.ipv6_src, &p->saddr6, sizeof(p->saddr6));
	__builtin_memcpy(fib.ipv6_dst, &p->daddr6, sizeof(p->daddr6));
	return route(skb, p, &fib, v);
}

/* The longest IP packet on the wire, after segmentation. */
static __always_inline __u32 wire_length(const struct __sk_buff *skb, const struct packet *p)
{
	__u32 gso = skb->gso_size;

	return gso ? p->l4_at - ETH_HLEN + p->l4_len + gso : p->len;
}

/* Back to the sender. */
static __always_inline int send_back(struct __sk_buff *skb, const struct packet *p)
{
	if (skb->ifindex == LOOPBACK_IFINDEX)
		return to_node(skb);
	if (p->from_outside)
		return bpf_redirect(skb->ifindex, 0);
	return bpf_redirect_peer(skb->ifindex, 0);
}

/* Answers with a TCP reset, and counts v. */
static __noinline int reset(struct __sk_buff *skb, const struct packet *p, enum verdict v)
{
	if (v == ANSWERED_RESET)
		tc_count(skb, v);
	else
		count_drop(skb, v);
	return tc_reset(skb, p) ? send_back(skb, p) : drop(skb, DROP_REWRITE);
}

/* Answers with an ICMP error, and counts v. */
static __noinline int answer_error(struct __sk_buff *skb, const struct packet *p, __u8 code,
				   __u16 mtu, enum verdict v)
{
	/* On loopback, the error would reduce the MTU of the whole device. */
	bool answered = (may_answer_error(p) || (v == DROP_NOT_IN_REACH && p->echo)) &&
			skb->ifindex != LOOPBACK_IFINDEX;

	if (v != ANSWERED_TOO_BIG)
		count_drop(skb, v);
	else if (answered)
		tc_count(skb, v);
	else
		count_drop(skb, DROP_TOO_BIG);
	if (!answered ||
	    !(p->v6 ? tc_icmp6_error(skb, p, code, mtu) : tc_icmp_error(skb, p, code, mtu)))
		return TC_ACT_SHOT;
	return send_back(skb, p);
}

/* Refuses a packet by a rule. Clients outside the cluster get no answer, and a task gets one at
 * once. For TCP that is a reset: the task's kernel ignores an ICMP error that arrives during
 * connect(), or on an open connection.
 */
static __always_inline int forbid(struct __sk_buff *skb, const struct packet *p, enum verdict v)
{
	if (p->from_outside || (p->tcp & TCP_RST))
		return drop(skb, v);
	if (p->proto == IPPROTO_TCP && !p->error && p->fragment == WHOLE)
		return reset(skb, p, v);
	return answer_error(skb, p, ICMP_PROHIBITED, 0, v);
}

/* The longest packet that fits into the overlay on the way to the target. The encryption of a pair
 * of nodes does not lower it, because that may begin under open connections. The tasks' routes keep
 * most packets short enough, and the kernel fragments WireGuard's packet for the others.
 */
static __always_inline __u32 overlay_mtu(const struct node_config *cfg, const struct target *t)
{
	return cfg->mtu - OVERLAY_OVERHEAD - (t->encrypt ? WIREGUARD_OVERHEAD : 0);
}

/* Through the overlay, to the target's node. */
static __noinline int send_overlay(struct __sk_buff *skb, const struct node_config *cfg,
				   const struct packet *p, enum overlay_kind kind,
				   const struct target *t)
{
	__be32 from = cfg->underlay, to = t->node;
	__u32 fits = overlay_mtu(cfg, t), len = skb->len - ETH_HLEN;
	enum verdict v = kind == OVERLAY_CLIENT	  ? FORWARDED_TUNNEL
			 : kind == OVERLAY_RETURN ? FORWARDED_RETURN
						  : FORWARDED_OVERLAY;
	__u64 packets = tc_packets(skb); /* resizing clears the number */
	bool encrypt = t->encrypt || pair_has(cfg, to, MEMBER_ENCRYPT_TO);
	struct encapsulation *h;
	struct hop *hop;
	int asked = 0;

	if (encrypt && !can_encrypt_to(cfg, to))
		return answer_error(skb, p, ICMP_HOST_UNREACHABLE, 0, DROP_NOT_ENCRYPTED);
	if (wire_length(skb, p) > fits)
		return answer_error(skb, p, ICMP_FRAG_NEEDED, fits, ANSWERED_TOO_BIG);
	if (!add_outer_headers(skb, p->v6))
		return drop(skb, DROP_REWRITE);
	h = (void *)(long)skb->data;
	if ((void *)(h + 1) > (void *)(long)skb->data_end)
		return drop(skb, DROP_REWRITE);
	write_encapsulation(h, from, to, kind, t->port, t->addr, len, flow_hash(p, 0),
			    bpf_htons(p->v6 ? ETH_P_IPV6 : ETH_P_IP));
	if (t->dsr)
		request_dsr(h);
	if (encrypt) {
		count(v, packets, skb->len - ETH_HLEN);
		return bpf_redirect(cfg->tunnel, 0);
	}
	hop = find_hop(skb, from, to, true, &asked);
	if (!hop && asked > 0) {
		count(v, packets, skb->len - ETH_HLEN);
		return bpf_redirect_neigh(asked, NULL, 0, 0);
	}
	if (!hop)
		return drop(skb, DROP_NO_ROUTE);
	copy_mac(h->eth.h_dest, hop->dest);
	copy_mac(h->eth.h_source, hop->source);
	count(v, packets, skb->len - ETH_HLEN);
	return bpf_redirect(hop->ifindex, 0);
}

/* Translates a client's packet to a backend on this node, and delivers it. */
static __noinline int translate(struct __sk_buff *skb, const struct node_config *cfg,
				struct packet *p, const struct target *t, __be32 via)
{
	struct address client, backend = address_for(cfg, p, t->addr);
	struct session6_key key;

	if (!session_open(cfg, p, t, via, &key))
		return drop(skb, p->error ? DROP_NOT_HERE : DROP_COLLISION);
	client.v4 = key.k.client;
	client.v6 = key.client;
	rewrite_dest(skb, p, &backend, t->port);
	rewrite_source(skb, p, &client, key.k.client_port);
	return deliver(skb, t->addr, t->endpoint);
}

/* Sends a backend's reply to its client. The source is already the frontend's address. */
static __always_inline int to_client(struct __sk_buff *skb, const struct node_config *cfg,
				     const struct packet *p, __be32 backend)
{
	struct endpoint *ep = in_pool(cfg, p->daddr) ? endpoint(p->daddr) : NULL;

	flow_reply(p, backend);
	if (ep)
		return deliver(skb, p->daddr, ep);
	if (p->v6)
		return send_out6(skb, p, SENT_TO_CLIENT);
	return send_out(skb, p, p->saddr, p->daddr, SENT_TO_CLIENT);
}

/* Sends a reply straight to the client, from the ingress node's address. FIN and RST go
 * through the ingress node, which must know that the connection ends. Returns PASS, with
 * the packet unchanged, if this node has no usable route: the reply then also goes through
 * the ingress node.
 */
static __noinline int send_dsr(struct __sk_buff *skb, const struct packet *p)
{
	struct bpf_fib_lookup fib = {};
	long rc;

	if (p->proto == IPPROTO_TCP && !p->error && (p->tcp & (TCP_FIN | TCP_RST)))
		return PASS;
	if (p->v6) { /* as in send_out6 */
		fib.family = AF_INET6;
		fib.ifindex = LOOPBACK_IFINDEX;
		__builtin_memcpy(fib.ipv6_src, &p->saddr6, sizeof(p->saddr6));
		__builtin_memcpy(fib.ipv6_dst, &p->daddr6, sizeof(p->daddr6));
	} else {
		fib.family = AF_INET;
		fib.ifindex = LOOPBACK_IFINDEX;
		fib.l4_protocol = p->proto;
		fib.ipv4_src = p->saddr;
		fib.ipv4_dst = p->daddr;
	}
	rc = bpf_fib_lookup(skb, &fib, sizeof(fib), 0);
	if (rc != BPF_FIB_LKUP_RET_SUCCESS && rc != BPF_FIB_LKUP_RET_NO_NEIGH &&
	    rc != BPF_FIB_LKUP_RET_FWD_DISABLED)
		return PASS;
	return send_routed(skb, p, &fib, rc, SENT_DSR);
}

#endif
