/* SPDX-License-Identifier: (GPL-2.0-only OR BSD-2-Clause) */
/* Packets from outside, at TC on the uplink and on the other devices where clients enter. */
#ifndef ORCH_UPLINK_H
#define ORCH_UPLINK_H

#include "forward.h"
#include "fragments.h"
#include "reach.h"
#include "unmark.h"

/* A tag without a VLAN id has only a priority (IEEE 802.1Q). */
#define VLAN_ID 0x0fff

/* Answers the probe of another node. The answer is short. Its source is the node in the probe's
 * inner MAC. So a node can also test whether the network passes packets with another node's
 * address, as direct server return needs.
 *
 * If the probe names a port, the answer travels like a task's reply, and so tests the way back too.
 *
 * Otherwise it goes to the probe's source port, so that the result depends on one direction only.
 */
static __noinline int answer_probe(struct __sk_buff *skb, const struct node_config *cfg,
				   const struct packet *outer, __be32 node, __be16 port)
{
	__be32 from = is_member(node) ? node : cfg->underlay;
	struct encapsulation *h;

	/* If the card has set tunnel marks, this fails, and the rest stays as padding. */
	bpf_skb_change_tail(skb, sizeof(*h) + PROBE_BYTES, 0);
	if (skb->len < sizeof(*h) + PROBE_BYTES || bpf_skb_pull_data(skb, sizeof(*h)))
		return drop(skb, DROP_REWRITE);
	h = (void *)(long)skb->data;
	if ((void *)(h + 1) > (void *)(long)skb->data_end)
		return drop(skb, DROP_REWRITE);
	write_encapsulation(h, from, outer->saddr, port ? OVERLAY_ANSWER : OVERLAY_PROBE, port,
			    outer->saddr, PROBE_BYTES, bpf_ntohs(port), bpf_htons(ETH_P_IP));
	if (!port) {
		h->udp.source = h->udp.dest;
		h->udp.dest = outer->sport;
	}
	return send_out(skb, outer, from, outer->saddr, ANSWERED_PROBE);
}

/* Answers a probe that came through WireGuard, on the same device. The answer is as long as the
 * longest packet of the overlay, so it tests whether the network passes WireGuard's fragments.
 */
static __noinline int answer_in_fragments(struct __sk_buff *skb, const struct node_config *cfg,
					  __be32 to, __be16 port)
{
	struct encapsulation *h;

	if (bpf_skb_change_tail(skb, ETH_HLEN + cfg->mtu, 0))
		return drop(skb, DROP_REWRITE);
	h = header_at(skb, 0, sizeof(*h));
	if (!h)
		return drop(skb, DROP_REWRITE);
	write_encapsulation(h, cfg->underlay, to, OVERLAY_ANSWER, port, to,
			    cfg->mtu - OVERLAY_OVERHEAD, bpf_ntohs(port), bpf_htons(ETH_P_IP));
	tc_count(skb, ANSWERED_PROBE);
	return bpf_redirect(skb->ifindex, 0);
}

/* Gives the answer to a probe to the daemon's socket, as a datagram from the node itself. So the
 * node's firewall, which does not see the overlay, cannot make a good path seem silent.
 */
static APART int take_answer(struct __sk_buff *skb, __u32 port)
{
	struct encapsulation *h = header_at(skb, 0, sizeof(*h));

	if (!h)
		return drop(skb, DROP_MALFORMED);
	h->ip.saddr = h->ip.daddr;
	ip_checksum(&h->ip);
	h->udp.dest = port;
	h->udp.check = 0;
	return to_node(skb);
}

/* Handles a packet of the overlay. p has the outer packet at first, then the inner one.
 * encrypted: it arrived through WireGuard.
 */
static __always_inline int from_overlay(struct __sk_buff *skb, const struct node_config *cfg,
					struct packet *p, bool encrypted)
{
	struct target t = {};
	struct overlay_header h;
	enum removal removal;
	int sent;

	if ((void *)(long)skb->data + sizeof(struct encapsulation) > (void *)(long)skb->data_end)
		bpf_skb_pull_data(skb, sizeof(struct encapsulation));
	if (!encrypted && is_foreign((void *)(long)skb->data, (void *)(long)skb->data_end))
		return PASS;
	if (!is_member(p->saddr))
		return drop(skb, DROP_NOT_MEMBER);
	if (!read_encapsulation((void *)(long)skb->data, (void *)(long)skb->data_end, &h))
		return drop(skb, DROP_MALFORMED);
	if (h.kind == OVERLAY_PROBE)
		return encrypted ? answer_in_fragments(skb, cfg, p->saddr, h.port)
				 : answer_probe(skb, cfg, p, h.task, h.port);
	if (h.kind == OVERLAY_ANSWER)
		return take_answer(skb, h.port);
	if (!encrypted && pair_has(cfg, p->saddr, MEMBER_NEVER_CLEAR))
		return drop(skb, DROP_IN_CLEAR);
	removal = remove_outer_headers(skb, h.v6);
	if (removal == MUST_UNMERGE && !encrypted)
		return unmerge();
	if (removal != REMOVED || tc_parse(skb, cfg, p) != PARSED)
		return drop(skb, DROP_MALFORMED);
	read_quoted(skb, cfg, p);
	if (!find_ports(skb, p, FROM_OVERLAY) && h.kind != OVERLAY_DIRECT)
		return drop(skb, DROP_FRAGMENT);
	if (h.kind == OVERLAY_RETURN) {
		if (!encrypted && cfg->tunnel && on_encrypted_network(p->daddr))
			return drop(skb, DROP_IN_CLEAR);
		sent = keeps_marks ? unmark(skb, h.task) : PASS;
		return sent == PASS ? to_client(skb, cfg, p, h.task) : sent;
	}
	if (h.kind != OVERLAY_CLIENT && h.kind != OVERLAY_DIRECT)
		return drop(skb, DROP_MALFORMED);
	t.addr = h.kind == OVERLAY_CLIENT ? h.task : p->daddr;
	t.port = h.port;
	t.dsr = h.dsr;
	t.endpoint = endpoint(t.addr);
	if (!t.endpoint || t.endpoint->node != cfg->underlay)
		return drop(skb, DROP_NOT_HERE);
	if (!encrypted && (t.endpoint->flags & ENDPOINT_ENCRYPTED))
		return drop(skb, DROP_IN_CLEAR);
	if (h.kind == OVERLAY_CLIENT)
		return translate(skb, cfg, p, &t, h.from);
	if (t.endpoint->flags & ENDPOINT_REACH)
		expect_reply();
	return deliver(skb, t.addr, t.endpoint);
}

/* Set by user space before load. */
const volatile bool uplink_is_bridge;
const volatile bool uplink_is_bare; /* see ENTRANCE_BARE */

static __noinline enum entrance_flags flags_of(__u32 ifindex)
{
	enum entrance_flags *flags = bpf_map_lookup_elem(&entrances, &ifindex);

	return flags ? *flags : ENTRANCE_CLIENTS;
}

/* What arrives on the packet's device? */
static __always_inline enum entrance_flags entrance(const struct __sk_buff *skb)
{
	if (skb->ifindex == uplink_ifindex)
		return ENTRANCE_CLIENTS | ENTRANCE_NODES | (uplink_is_bare ? ENTRANCE_BARE : 0);
	return flags_of(skb->ifindex);
}

/* Adds the Ethernet header that packets of a VPN device lack. If the packet passes, the kernel
 * ignores the header.
 */
static __noinline bool add_ethernet(struct __sk_buff *skb)
{
	__be16 type = skb->protocol;

	return bpf_skb_change_head(skb, ETH_HLEN, 0) == 0 &&
	       bpf_skb_store_bytes(skb, offsetof(struct ethhdr, h_proto), &type, sizeof(type), 0) ==
		   0;
}

/* Can a packet to a task's address, outside the overlay, be a reply to a masqueraded
 * connection? A bridge can pass packets through netfilter, which restores the task's
 * address before the bridge sees the packet. netfilter drops packets that are not replies:
 * see uninvited in pkg/net/netdev.
 */
static __always_inline bool may_be_masqueraded_reply(const struct __sk_buff *skb)
{
	return uplink_is_bridge || skb->ifindex != uplink_ifindex;
}

/* Does a task or a virtual IP have this address of the pool? Other machines may use the rest of
 * the pool. Not static (see struct scratch), so that the verifier checks the branches once.
 */
__noinline int is_taken(__be32 addr) { return endpoint(addr) || find_virtual(addr); }

/* Could the address pass for one of the cluster's? No other machine uses the IPv6 prefix, which
 * is random.
 */
static __always_inline bool is_inside(const struct node_config *cfg, const struct packet *p,
				      __be32 addr, const struct addr6 *addr6)
{
	return p->v6 ? in_pool6(cfg, addr6) : in_pool(cfg, addr) && is_taken(addr);
}

static __always_inline int from_uplink(struct __sk_buff *skb, const struct node_config *cfg)
{
	struct packet *p = scratch_packet();
	enum entrance_flags in = entrance(skb);
	struct target t = {};
	struct frontend *fe;
	int parsed;

	/* The kernel has removed a VLAN tag: the packet belongs to the VLAN's device. */
	if (!p || (skb->vlan_present && (skb->vlan_tci & VLAN_ID)))
		return PASS;
	if ((in & ENTRANCE_BARE) && !add_ethernet(skb)) {
		tc_count(skb, DROP_REWRITE);
		return TC_ACT_SHOT;
	}
	parsed = tc_parse(skb, cfg, p);
	if (parsed == NOT_IP)
		return PASS;
	p->from_outside = true;
	if (parsed == PARSED && is_overlay(cfg, p))
		return in & ENTRANCE_NODES ? from_overlay(skb, cfg, p, false) : PASS;
	if (!(in & ENTRANCE_CLIENTS))
		return PASS;
	if (p->v6 && is_link_scoped(p))
		return PASS;
	if (is_inside(cfg, p, p->origin, &p->saddr6))
		return drop(skb, DROP_NOT_ENCAPSULATED);
	if (is_inside(cfg, p, p->daddr, &p->daddr6))
		return may_be_masqueraded_reply(skb) ? PASS : drop(skb, DROP_NOT_ENCAPSULATED);
	if (parsed == WITH_OPTIONS)
		return pass(skb, PASSED_OPTIONS);
	if (is_loopback(p->saddr) || is_loopback(p->daddr))
		return PASS; /* the kernel drops them */
	if (p->multicast)    /* a broadcast must not reach a port that every node has */
		return PASS;
	read_quoted(skb, cfg, p);
	if (!find_ports(skb, p, FROM_CLIENT))
		return pass(skb, PASSED_FRAGMENT);
	if (continue_flow(p, &t))
		return forward(skb, cfg, p, &t);
	fe = find_published(skb, cfg, p, false);
	if (!fe)
		return PASS;
	return balance(skb, cfg, p, fe, false);
}

#endif
