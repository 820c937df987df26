/* SPDX-License-Identifier: (GPL-2.0-only OR BSD-2-Clause) */
/* ICMP errors. They belong to a flow, but have no ports at the usual place. */
#ifndef ORCH_FOLLOW_H
#define ORCH_FOLLOW_H

#include "packet.h"

/* Defined here because linux/icmp.h needs the C library. */
struct icmphdr {
	__u8 type;
	__u8 code;
	__u16 checksum;
	__be16 unused; /* echo: identifier */
	__be16 mtu;    /* echo: sequence number */
};

#define ICMP_ECHOREPLY 0
#define ICMP_DEST_UNREACH 3
#define ICMP_ECHO 8
#define ICMP_TIME_EXCEEDED 11
#define ICMP_PARAMETER_PROBLEM 12

#define ICMP6_DEST_UNREACH 1
#define ICMP6_TOO_BIG 2
#define ICMP6_TIME_EXCEEDED 3
#define ICMP6_PARAMETER_PROBLEM 4
#define ICMP6_ECHO 128
#define ICMP6_ECHOREPLY 129

static __always_inline bool is_icmp_error(const struct packet *p, __u8 type)
{
	if (p->v6)
		return type >= ICMP6_DEST_UNREACH && type <= ICMP6_PARAMETER_PROBLEM;
	return type == ICMP_DEST_UNREACH || type == ICMP_TIME_EXCEEDED ||
	       type == ICMP_PARAMETER_PROBLEM;
}

#define QUOTED_AT(p) ((p)->l4_at + (int)sizeof(struct icmphdr))

static __always_inline bool read_quoted4(struct __sk_buff *skb, struct packet *p, __be16 ports[2])
{
	struct iphdr ip;

	p->quoted_l4_at = QUOTED_AT(p) + sizeof(ip);
	if (bpf_skb_load_bytes(skb, QUOTED_AT(p), &ip, sizeof(ip)) ||
	    bpf_skb_load_bytes(skb, p->quoted_l4_at, ports, 4) || ip.version != 4 ||
	    ip.ihl != 5 || (ip.frag_off & bpf_htons(IP_OFFSET)) || ip.saddr != p->daddr ||
	    (ip.protocol != IPPROTO_TCP && ip.protocol != IPPROTO_UDP))
		return false;
	p->proto = ip.protocol;
	p->relayed = ip.daddr != p->saddr;
	p->saddr = ip.daddr;
	return true;
}

static __always_inline bool read_quoted6(struct __sk_buff *skb, const struct node_config *cfg,
					 struct packet *p, __be16 ports[2])
{
	struct fraghdr fragment;
	struct ipv6hdr ip;

	p->quoted_l4_at = QUOTED_AT(p) + sizeof(ip);
	if (bpf_skb_load_bytes(skb, QUOTED_AT(p), &ip, sizeof(ip)))
		return false;
	if (ip.nexthdr == IPPROTO_FRAGMENT) {
		if (bpf_skb_load_bytes(skb, p->quoted_l4_at, &fragment, sizeof(fragment)) ||
		    (fragment.offset & bpf_htons(IP6_OFFSET)))
			return false;
		p->quoted_l4_at += sizeof(fragment);
		ip.nexthdr = fragment.nexthdr;
	}
	if (bpf_skb_load_bytes(skb, p->quoted_l4_at, ports, 4) || ip.version != 6 ||
	    !same((struct addr6 *)&ip.saddr, &p->daddr6) ||
	    (ip.nexthdr != IPPROTO_TCP && ip.nexthdr != IPPROTO_UDP))
		return false;
	p->proto = ip.nexthdr;
	p->relayed = !same((struct addr6 *)&ip.daddr, &p->saddr6);
	__builtin_memcpy(&p->saddr6, &ip.daddr, sizeof(p->saddr6));
	p->saddr = short_of(cfg, &p->saddr6);
	return true;
}

static __noinline int read_icmp(struct __sk_buff *skb, const struct node_config *cfg,
				struct packet *p)
{
	struct icmphdr icmp;
	__be16 ports[2];

	if (bpf_skb_load_bytes(skb, p->l4_at, &icmp, sizeof(icmp)))
		return 0;
	p->echo = icmp.type == (p->v6 ? ICMP6_ECHO : ICMP_ECHO);
	if (!is_icmp_error(p, icmp.type))
		return 0;
	if (p->v6 ? !read_quoted6(skb, cfg, p, ports) : !read_quoted4(skb, p, ports))
		return 0;
	p->error = true;
	p->sport = ports[1];
	p->dport = ports[0];
	return 0;
}

/* Replaces protocol and ports of an ICMP error by those of the packet that the error
 * quotes, with source and destination swapped. So the error looks like a packet of the
 * flow in the error's direction, and finds the same map entries.
 */
static __always_inline void read_quoted(struct __sk_buff *skb, const struct node_config *cfg,
					struct packet *p)
{
	if (p->proto == IPPROTO_ICMP && p->fragment == WHOLE)
		read_icmp(skb, cfg, p);
}

#endif
