/* SPDX-License-Identifier: (GPL-2.0-only OR BSD-2-Clause) */
/* Clears the tunnel marks of merged replies to clients, on kernels that lack DECAP_UDP (offload.h).
 *
 * Most cards refuse a buffer with stale marks, so the kernel would segment it and compute its
 * checksums. Before Linux 7.3, only a tunnel device clears the marks. So the reply gets a new VXLAN
 * header, for 127.0.0.1, and the merge device removes that again (pkg/net/dataplane/merge.go). The
 * device's program sends the reply on, and the card segments it.
 *
 * This way leads through the node's firewall, on the loopback device. A firewall may close it at
 * any time. So replies take the way only while others have just arrived. Otherwise they keep their
 * marks, and now and then a copy, the *scout*, tests the way.
 */
#ifndef ORCH_UNMARK_H
#define ORCH_UNMARK_H

#include "deliver.h"

/* Bytes. Shorter buffers keep their marks: a few segments cost less than the way. */
#define UNMARK_LEAST 8192
/* Nanoseconds for which an arrival shows that the way is open, and between two scouts. */
#define UNMARK_TRUST 100000000
#define UNMARK_SLOTS 64

/* The two halves of the merge device's VNI. */
#define MERGE_KIND 0xff
#define MERGE_PORT 0xffff

struct unmarking {
	__u64 secret; /* set by user space; 0: there is no merge device */
	__u64 arrived_at;
	__u64 scouted_at;
	/* By the hash of a flow: the stream_position of its last packet on the way; 0: none. Short
	 * packets would overtake that packet, so they follow it.
	 */
	__u32 awaited[UNMARK_SLOTS];
};

/* Per CPU, because a packet stays on its CPU. If RPS moves the scouts, replies keep their marks. */
struct {
	__uint(type, BPF_MAP_TYPE_PERCPU_ARRAY);
	__uint(max_entries, 1);
	__type(key, __u32);
	__type(value, struct unmarking);
} unmarking SEC(".maps");

/* Takes the place of the inner MAC addresses. Anyone can send VXLAN to the merge device, so the
 * secret shows that a packet comes from unmark. All packets of a flow have the same ticket: the
 * device's GRO keeps only such packets in order.
 */
struct ticket {
	__u64 secret;
	__be32 backend; /* 0: a scout */
};

#define TICKET_BYTES (2 * ETH_ALEN)

static __always_inline struct unmarking *this_unmarking(void)
{
	__u32 zero = 0;

	return bpf_map_lookup_elem(&unmarking, &zero);
}

static __always_inline __u32 *awaited_of(struct unmarking *u, const struct packet *p)
{
	return &u->awaited[flow_hash(p, 0) % UNMARK_SLOTS];
}

/* Identifies the end of a TCP packet, also after GRO has merged it with earlier ones. Never 0. */
static __always_inline __u32 stream_position(const struct packet *p)
{
	return (bpf_ntohl(p->seq) + p->len - p->l4_len) | 1;
}

/* Adds the headers that lead to the merge device. */
static __noinline bool address_to_merge(struct __sk_buff *skb, const struct ticket *ticket)
{
	const __be32 loopback = bpf_htonl(0x7f000001);
	struct encapsulation h = {};

	write_encapsulation(&h, loopback, loopback, MERGE_KIND, MERGE_PORT, 0, skb->len - ETH_HLEN, 0,
			    skb->protocol);
	h.udp.source = h.udp.dest;
	__builtin_memcpy(&h.inner, ticket, TICKET_BYTES);
	return !resize(skb, OVERLAY_OVERHEAD, BPF_F_ADJ_ROOM_NO_CSUM_RESET) &&
	       !bpf_skb_store_bytes(skb, 0, &h.eth, ETH_HLEN, 0) &&
	       !bpf_skb_store_bytes(skb, ETH_HLEN, (void *)&h + ETH_HLEN, OVERLAY_OVERHEAD,
				    BPF_F_RECOMPUTE_CSUM);
}

/* Does a packet on the loopback device have these headers? No process can send from that port. */
static __always_inline bool is_for_merge(const struct packet *p)
{
	return p->proto == IPPROTO_UDP && p->sport == overlay_port && p->dport == overlay_port &&
	       is_loopback(p->daddr);
}

/* Sends a copy of the packet to the merge device. Returns false if that has damaged the packet. */
static __always_inline bool send_scout(struct __sk_buff *skb, const struct ticket *ticket)
{
	__be16 type = skb->protocol;

	if (!address_to_merge(skb, ticket))
		return false;
	bpf_clone_redirect(skb, LOOPBACK_IFINDEX, BPF_F_INGRESS);
	return !resize(skb, -OVERLAY_OVERHEAD, BPF_F_ADJ_ROOM_NO_CSUM_RESET) &&
	       !bpf_skb_store_bytes(skb, offsetof(struct ethhdr, h_proto), &type, sizeof(type), 0);
}

/* Does the reply leave through a card? Tasks and the node's processes ignore the marks. */
static __always_inline bool leaves_node(const struct node_config *cfg, const struct packet *p)
{
	return !in_pool(cfg, p->daddr) && p->daddr != cfg->underlay && !is_loopback(p->daddr);
}

/* Sends a backend's reply from the overlay to the merge device, if that helps. Returns PASS if the
 * caller must send the reply.
 */
static APART int unmark(struct __sk_buff *skb, __be32 backend)
{
	bool merged = skb->gso_size && skb->len >= UNMARK_LEAST;
	struct unmarking *u = this_unmarking();
	struct packet *p = scratch_packet();
	struct node_config *cfg = config();
	struct ticket ticket = {};
	__u32 *awaited;
	__u64 now;

	if (!u || !p || !cfg || !u->secret || p->proto != IPPROTO_TCP || p->error ||
	    p->fragment != WHOLE || !leaves_node(cfg, p))
		return PASS;
	awaited = awaited_of(u, p);
	if (!merged && !*awaited)
		return PASS;
	ticket.secret = u->secret;
	now = bpf_ktime_get_coarse_ns();
	if (now < u->arrived_at + UNMARK_TRUST) {
		ticket.backend = backend;
		*awaited = stream_position(p);
		if (!address_to_merge(skb, &ticket))
			return drop(skb, DROP_REWRITE);
		return bpf_redirect(LOOPBACK_IFINDEX, BPF_F_INGRESS);
	}
	*awaited = 0;
	if (!merged || now < u->scouted_at + UNMARK_TRUST)
		return PASS;
	u->scouted_at = now;
	return send_scout(skb, &ticket) ? PASS : drop(skb, DROP_REWRITE);
}

/* Sends on what unmark has sent to the merge device, and drops all else. */
static __always_inline int from_merge_device(struct __sk_buff *skb, const struct node_config *cfg)
{
	struct unmarking *u = this_unmarking();
	struct packet *p = scratch_packet();
	struct ticket ticket = {}, blank = {};
	__u32 *awaited;

	if (!u || !p || bpf_skb_load_bytes(skb, 0, &ticket, TICKET_BYTES) || !u->secret ||
	    ticket.secret != u->secret)
		return TC_ACT_SHOT;
	u->arrived_at = bpf_ktime_get_coarse_ns();
	if (!ticket.backend)
		return TC_ACT_SHOT;
	if (bpf_skb_store_bytes(skb, 0, &blank, TICKET_BYTES, 0) || tc_parse(skb, cfg, p) != PARSED)
		return drop(skb, DROP_REWRITE);
	if (p->proto != IPPROTO_TCP || !leaves_node(cfg, p)) /* even the secret opens no way to a task */
		return TC_ACT_SHOT;
	awaited = awaited_of(u, p);
	if (*awaited == stream_position(p))
		*awaited = 0;
	return to_client(skb, cfg, p, ticket.backend);
}

#endif
