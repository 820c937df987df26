/* SPDX-License-Identifier: (GPL-2.0-only OR BSD-2-Clause) */
/* Packets that the node sends to itself, at TC on the loopback device. The node's
 * processes can reach a published port at 127.0.0.1 or at the node's address.
 */
#ifndef ORCH_NODE_H
#define ORCH_NODE_H

#include "forward.h"
#include "fragments.h"
#include "unmark.h"

/* Does a process of the node listen on exactly this loopback address? An example is the
 * node's resolver at 127.0.0.53. A published port 53 would otherwise receive the
 * resolver's queries, even those of the service itself.
 */
static __noinline bool has_listener(struct __sk_buff *skb, const struct packet *p)
{
	struct bpf_sock_tuple to = {};
	__u32 size = sizeof(to.ipv4);
	volatile struct bpf_sock
	    *sk; /* volatile: the verifier allows only reads at fixed offsets */
	__be32 v4, v6;

	if (p->v6) {
		__builtin_memcpy(to.ipv6.saddr, &p->saddr6, sizeof(p->saddr6));
		__builtin_memcpy(to.ipv6.daddr, &p->daddr6, sizeof(p->daddr6));
		to.ipv6.sport = p->sport;
		to.ipv6.dport = p->dport;
		size = sizeof(to.ipv6);
	} else {
		to.ipv4.saddr = p->saddr;
		to.ipv4.daddr = p->daddr;
		to.ipv4.sport = p->sport;
		to.ipv4.dport = p->dport;
	}
	if (p->proto == IPPROTO_TCP)
		sk = bpf_sk_lookup_tcp(skb, &to, size, BPF_F_CURRENT_NETNS, 0);
	else
		sk = bpf_sk_lookup_udp(skb, &to, size, BPF_F_CURRENT_NETNS, 0);
	if (!sk)
		return false;
	v4 = sk->src_ip4;
	v6 = sk->src_ip6[3];
	bpf_sk_release((void *)sk);
	return p->v6 ? v6 == p->daddr6.w[3] : v4 == p->daddr;
}

static __always_inline int from_node_ip(struct __sk_buff *skb, const struct node_config *cfg)
{
	struct packet *p = scratch_packet();
	struct frontend *fe;

	if (!p || tc_parse(skb, cfg, p) != PARSED)
		return PASS;
	if (is_unmerged(skb, cfg, p))
		return bpf_redirect(uplink_ifindex, BPF_F_INGRESS);
	if (is_for_merge(p)) /* a service may publish the same port */
		return PASS;
	read_quoted(skb, cfg, p);
	if (!find_ports(skb, p, FROM_CLIENT))
		return PASS;
	fe = find_published(skb, cfg, p, false);
	if (!fe || (is_loopback(p->daddr) && has_listener(skb, p)))
		return PASS;
	p->from_node = true;
	return balance(skb, cfg, p, fe, false);
}

#endif
