/* SPDX-License-Identifier: (GPL-2.0-only OR BSD-2-Clause) */
/* The overlay's packets: VXLAN (RFC 7348). The VNI has the kind of the inner packet and,
 * for a client's packet, the port of the backend:
 *
 * 	 8 bits  kind
 * 	16 bits  port
 *
 * The inner destination MAC identifies the backend, so the client's packet itself stays
 * unchanged.
 */
#ifndef ORCH_OVERLAY_H
#define ORCH_OVERLAY_H

#include "follow.h"

enum overlay_kind {
	OVERLAY_CLIENT = 1, /* client's packet, to the backend in the inner MAC */
	/* Reply with translated source, to the ingress node. The inner MAC still names the
	 * backend, here the sender.
	 */
	OVERLAY_RETURN = 2,
	OVERLAY_DIRECT = 3, /* task to task, unchanged */
	OVERLAY_PROBE = 4,  /* a daemon tests the path: see answer_probe */
	OVERLAY_ANSWER = 5, /* to a probe, for the daemon's socket at the port */
};

/* First byte of the inner source MAC if replies may go straight to the client. A node that
 * does not support this ignores the byte, and replies through the overlay.
 */
#define MAC_REQUESTS_DSR 0x06

struct vxlanhdr {
	__be32 flags;
	__be32 vni; /* and 8 reserved bits */
};

/* The answer repeats the bytes that follow the inner Ethernet header: room for an IPv4 and a
 * UDP header, and 16 bytes.
 */
#define PROBE_BYTES 44

#define VXLAN_HAS_VNI bpf_htonl(0x08000000)

/* All headers in front of the inner IP packet. Without the alignment, the compiler would read and
 * write each byte by itself.
 */
struct encapsulation {
	struct ethhdr eth;
	struct iphdr ip;
	struct udphdr udp;
	struct vxlanhdr vxlan;
	struct ethhdr inner;
} __attribute__((packed, aligned(2)));

_Static_assert(sizeof(struct encapsulation) == ETH_HLEN + OVERLAY_OVERHEAD, "encapsulation");

/* The same as api.EndpointMAC. */
static __always_inline void mac_of(__u8 *mac, __be32 addr)
{
	mac = __builtin_assume_aligned(mac, 2);
	__builtin_memcpy(mac, "\x02\x6f", 2);
	__builtin_memcpy(mac + 2, &addr, sizeof(addr));
}

/* Both addresses must be at even offsets. */
static __always_inline void copy_mac(__u8 *to, const __u8 *from)
{
	__builtin_memcpy(__builtin_assume_aligned(to, 2), __builtin_assume_aligned(from, 2), ETH_ALEN);
}

static __always_inline __be16 fold_checksum(__u32 sum)
{
	sum = (sum & 0xffff) + (sum >> 16);
	sum = (sum & 0xffff) + (sum >> 16);
	return ~sum;
}

static __always_inline void ip_checksum(void *header)
{
	struct iphdr *ip = header;
	__u16 *half = header;
	__u32 sum = 0;

	ip->check = 0;
#pragma unroll
	for (int i = 0; i < (int)sizeof(*ip) / 2; i++)
		sum += half[i];
	ip->check = fold_checksum(sum);
}

/* Writes all headers except the outer MAC addresses. from and to are nodes. The inner
 * destination MAC gets the address of the task, or of a node in a probe. len is the inner
 * packet's length, and inner its Ethernet type.
 */
static __always_inline void write_encapsulation(struct encapsulation *h, __be32 from, __be32 to,
						enum overlay_kind kind, __be16 port, __be32 task,
						__u16 len, __u32 hash, __be16 inner)
{
	h->eth.h_proto = bpf_htons(ETH_P_IP);
	h->ip.version = 4;
	h->ip.ihl = 5;
	h->ip.tos = 0;
	h->ip.tot_len = bpf_htons(len + OVERLAY_OVERHEAD);
	h->ip.id = 0;
	h->ip.frag_off = bpf_htons(IP_DF);
	h->ip.ttl = 64;
	h->ip.protocol = IPPROTO_UDP;
	h->ip.saddr = from;
	h->ip.daddr = to;
	ip_checksum(&h->ip);
	/* Different source ports per flow, so that network cards and links spread the
	 * flows. The ports end at 57343, because Azure drops UDP from port 65330.
	 */
	h->udp.source = bpf_htons(49152 | (hash & 0x1fff));
	h->udp.len = bpf_htons(len + OVERLAY_OVERHEAD - sizeof(struct iphdr));
	h->udp.check = 0; /* RFC 7348, section 5 */
	h->vxlan.flags = VXLAN_HAS_VNI;
	h->vxlan.vni = bpf_htonl((__u32)kind << 24 | (__u32)bpf_ntohs(port) << 8);
	mac_of(h->inner.h_dest, task);
	mac_of(h->inner.h_source, from);
	h->inner.h_proto = inner;
	h->udp.dest = overlay_port; /* last, which saves stack */
}

static __always_inline void request_dsr(struct encapsulation *h)
{
	h->inner.h_source[0] = MAC_REQUESTS_DSR;
}

/* Decoded headers of a received packet. */
struct overlay_header {
	__be32 from; /* node */
	__be32 task; /* from the inner destination MAC; a probe has a node there */
	__be16 port;
	__u8 kind;
	bool v6;  /* the inner packet */
	bool dsr; /* direct server return requested */
};

static __always_inline bool is_overlay(const struct node_config *cfg, const struct packet *p)
{
	return !p->v6 && p->proto == IPPROTO_UDP && p->dport == overlay_port &&
	       p->daddr == cfg->underlay && p->fragment == WHOLE && !p->error;
}

static __always_inline bool has_our_mac(const struct encapsulation *h)
{
	return h->inner.h_dest[0] == 0x02 && h->inner.h_dest[1] == 0x6f;
}

/* Is this another program's VXLAN on the overlay's port? It lacks the inner MAC or the kind. */
static __always_inline bool is_foreign(void *data, void *data_end)
{
	struct encapsulation *h = data;

	return (void *)(h + 1) <= data_end && (h->vxlan.flags & VXLAN_HAS_VNI) &&
	       (!has_our_mac(h) || !(h->vxlan.vni & bpf_htonl(0xff000000)));
}

static __always_inline bool read_encapsulation(void *data, void *data_end,
					       struct overlay_header *decoded)
{
	struct encapsulation *h = data;
	__u32 vni;

	if ((void *)(h + 1) > data_end)
		return false;
	if (h->vxlan.flags != VXLAN_HAS_VNI || !has_our_mac(h))
		return false;
	vni = bpf_ntohl(h->vxlan.vni) >> 8;
	decoded->from = h->ip.saddr;
	decoded->kind = vni >> 16;
	decoded->dsr = h->inner.h_source[0] == MAC_REQUESTS_DSR;
	decoded->v6 = h->inner.h_proto == bpf_htons(ETH_P_IPV6);
	decoded->port = bpf_htons(vni & 0xffff);
	__builtin_memcpy(&decoded->task, h->inner.h_dest + 2, sizeof(decoded->task));
	return true;
}

#endif
