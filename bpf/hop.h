/* SPDX-License-Identifier: (GPL-2.0-only OR BSD-2-Clause) */
/* The next hop to another node. Reading the cached entry takes a third of the time of a
 * lookup in the routing table. The entry is renewed every tick, so a changed route or
 * neighbour takes effect within about a second.
 */
#ifndef ORCH_HOP_H
#define ORCH_HOP_H

#include "neighbour.h"

/* Set by user space before load: the uplink. */
const volatile __u32 uplink_ifindex;

/* Does a device of the node have this address? Overwrites fib: the stack has no room for another. */
static __always_inline bool has_address(void *ctx, struct bpf_fib_lookup *fib, __be32 addr)
{
	*fib = (struct bpf_fib_lookup){.family = AF_INET, .ifindex = LOOPBACK_IFINDEX};
	fib->ipv4_dst = addr;
	return bpf_fib_lookup(ctx, fib, sizeof(*fib), 0) == BPF_FIB_LKUP_RET_NOT_FWDED;
}

/* Looks up the route. Returns 0 if the next hop is known and in hops; the device's ifindex
 * if the kernel must send the packet, to resolve or probe the neighbour; a negative number if
 * there is no route.
 *
 * A VPN that stops deletes its device, or its address and routes. The default route must not take
 * the overlay's packets then, in clear. So the lookup names the uplink, and a route by another
 * device counts only while the node has its address.
 */
static __noinline int ask_hop(void *ctx, __be32 from, __be32 to, bool at_tc)
{
	struct bpf_fib_lookup fib;
	bool addressed = has_address(ctx, &fib, from);
	struct hop hop = {.asked = now_ticks()};
	bool by_kernel;
	long rc;

	fib = (struct bpf_fib_lookup){.family = AF_INET, .ifindex = uplink_ifindex};
	fib.l4_protocol = IPPROTO_UDP;
	fib.ipv4_src = from;
	fib.ipv4_dst = to;
	rc = bpf_fib_lookup(ctx, &fib, sizeof(fib), 0);
	if (rc == BPF_FIB_LKUP_RET_FWD_DISABLED)
		return uplink_ifindex;
	if (fib.ifindex != uplink_ifindex && !addressed)
		return -1;
	if (rc == BPF_FIB_LKUP_RET_NO_NEIGH)
		return fib.ifindex;
	/* The length of this packet, which is also in the result, does not matter here. */
	if (rc != BPF_FIB_LKUP_RET_SUCCESS && rc != BPF_FIB_LKUP_RET_FRAG_NEEDED)
		return -1;
	by_kernel = needs_kernel(&fib, at_tc);
	if (by_kernel && !at_tc) /* without an entry, TC asks again */
		return fib.ifindex;
	hop.ifindex = fib.ifindex;
	__builtin_memcpy(hop.dest, fib.dmac, ETH_ALEN);
	__builtin_memcpy(hop.source, fib.smac, ETH_ALEN);
	return bpf_map_update_elem(&hops, &to, &hop, BPF_ANY) || by_kernel ? fib.ifindex : 0;
}

/* Returns NULL unless the programs may send the packet; asked then has the result of ask_hop. */
static __always_inline struct hop *find_hop(void *ctx, __be32 from, __be32 to, bool at_tc,
					    int *asked)
{
	struct hop *hop = bpf_map_lookup_elem(&hops, &to);

	if (hop && hop->asked == now_ticks())
		return hop;
	*asked = ask_hop(ctx, from, to, at_tc);
	return *asked ? NULL : bpf_map_lookup_elem(&hops, &to);
}

#endif
