/* SPDX-License-Identifier: (GPL-2.0-only OR BSD-2-Clause) */
/* Adds and removes the overlay's headers at TC, so that the kernel's offloads keep working.
 *
 * One buffer can hold up to 64 KB of a stream. The sender's card cuts it into packets. The
 * receiver's kernel merges them again before TC, because a VXLAN device listens on the overlay's
 * port (pkg/net/dataplane/merge.go). Such a buffer has *tunnel marks*: they tell drivers where its
 * inner headers are. Older kernels lack some of the flags here, and refuse them before they change
 * the buffer. So each function tries the best way first.
 */
#ifndef ORCH_OFFLOAD_H
#define ORCH_OFFLOAD_H

#include <asm-generic/errno.h>
#include "overlay.h"

/* BPF_F_ADJ_ROOM_... of linux/bpf.h, with the version of Linux that added each. */
#define ENCAP_ETHERNET (1ULL << 6) /* 5.13: drivers segment only tunnels that carry Ethernet */
#define DECAP_IPV6 (1ULL << 8)	   /* 6.3: the inner packet is IPv6 */
#define DECAP_UDP (1ULL << 10)	   /* 7.3: clear the tunnel marks */

/* Set by user space before load: the kernel lacks DECAP_UDP. */
const volatile bool keeps_marks;

static __always_inline long resize(struct __sk_buff *skb, int by, __u64 flags)
{
	return bpf_skb_adjust_room(skb, by, BPF_ADJ_ROOM_MAC, BPF_F_ADJ_ROOM_FIXED_GSO | flags);
}

/* bpf_skb_change_proto adds or removes this much in front of the IP header. */
#define IPV6_IS_LONGER (int)(sizeof(struct ipv6hdr) - sizeof(struct iphdr))

/* Makes room for the outer headers, and sets the tunnel marks. v6: the packet is IPv6. */
static __always_inline bool add_outer_headers(struct __sk_buff *skb, bool v6)
{
	const __u64 vxlan = BPF_F_ADJ_ROOM_ENCAP_L3_IPV4 | BPF_F_ADJ_ROOM_ENCAP_L4_UDP |
			    BPF_F_ADJ_ROOM_ENCAP_L2(ETH_HLEN);
	long err = resize(skb, OVERLAY_OVERHEAD, vxlan | ENCAP_ETHERNET);

	if (err == -EINVAL)
		err = resize(skb, OVERLAY_OVERHEAD, vxlan);
	if (err != -EALREADY || skb->gso_size)
		return !err;
	/* The packet has marks already: a task forwards it, or has a tunnel of its own. A single
	 * packet needs no others, and a task's device segments such buffers (pkg/net/netdev).
	 */
	if (!v6)
		return !resize(skb, OVERLAY_OVERHEAD, 0);
	return !resize(skb, OVERLAY_OVERHEAD + IPV6_IS_LONGER, 0) &&
	       !bpf_skb_change_proto(skb, bpf_htons(ETH_P_IP), 0);
}

/* Before Linux 6.3 the kernel must first convert the outer header to IPv6. */
static __always_inline long remove_keeping_marks6(struct __sk_buff *skb)
{
	if (!resize(skb, -OVERLAY_OVERHEAD, BPF_F_ADJ_ROOM_NO_CSUM_RESET | DECAP_IPV6))
		return 0;
	return bpf_skb_change_proto(skb, bpf_htons(ETH_P_IPV6), 0)
		   ?: resize(skb, -OVERLAY_OVERHEAD - IPV6_IS_LONGER, BPF_F_ADJ_ROOM_NO_CSUM_RESET);
}

/* Does the buffer have several inner datagrams? Cards merge them with rx-udp-gro-forwarding. */
static __always_inline bool has_merged_datagrams(struct __sk_buff *skb, bool v6)
{
	int at = v6 ? offsetof(struct ipv6hdr, nexthdr) : offsetof(struct iphdr, protocol);
	__u8 proto;

	return skb->gso_size &&
	       !bpf_skb_load_bytes(skb, sizeof(struct encapsulation) + at, &proto, sizeof(proto)) &&
	       proto == IPPROTO_UDP;
}

enum removal {
	REMOVED,
	NOT_REMOVED,
	MUST_UNMERGE, /* nothing has changed: see unmerge */
};

/* Removes the outer headers. v6: the inner packet is IPv6. A stream may keep its tunnel marks: TCP
 * ignores them, and so does segmentation in software. Cards do not: see unmark.h.
 */
static __noinline enum removal remove_outer_headers(struct __sk_buff *skb, bool v6)
{
	__be16 type = bpf_htons(ETH_P_IPV6);
	__u64 clearing = BPF_F_ADJ_ROOM_NO_CSUM_RESET | DECAP_UDP | (v6 ? DECAP_IPV6 : 0);
	long err = keeps_marks ? -EINVAL : resize(skb, -OVERLAY_OVERHEAD, clearing);

	if (err && has_merged_datagrams(skb, v6))
		return MUST_UNMERGE;
	if (err)
		err = v6 ? remove_keeping_marks6(skb)
			 : resize(skb, -OVERLAY_OVERHEAD, BPF_F_ADJ_ROOM_NO_CSUM_RESET);
	if (!err && v6)
		err = bpf_skb_store_bytes(skb, offsetof(struct ethhdr, h_proto), &type, sizeof(type), 0);
	/* The first of the verified checksums was the outer one. An inner one stays verified. */
	bpf_csum_level(skb, BPF_CSUM_LEVEL_DEC);
	return err ? NOT_REMOVED : REMOVED;
}

/* Sets the length of a packet that the caller then overwrites, behind the Ethernet header. The
 * kernel may refuse to cut the end of a packet from the overlay: if it has tunnel marks, and on some
 * kernels because the transport header was the removed one. But it cuts the beginning.
 */
static __always_inline bool set_length(struct __sk_buff *skb, int len)
{
	return !bpf_skb_change_tail(skb, len, 0) ||
	       (!skb->gso_size && !resize(skb, len - (int)skb->len, 0));
}

/* The kernel drops merged datagrams that have tunnel marks but no tunnel. So they pass the loopback
 * device first, still in VXLAN. It cannot segment tunnels, so the kernel cuts the buffer into its
 * packets. from_node returns each packet to the uplink: see is_unmerged.
 */
static __always_inline int unmerge(void) { return bpf_redirect(LOOPBACK_IFINDEX, 0); }

/* Does a packet on the loopback device come from unmerge? The node's own processes cannot send from
 * another node's address.
 */
static __always_inline bool is_unmerged(const struct __sk_buff *skb, const struct node_config *cfg,
					const struct packet *p)
{
	return is_overlay(cfg, p) && p->saddr != cfg->underlay && is_member(p->saddr) &&
	       !skb->gso_size;
}

#endif
