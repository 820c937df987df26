/* SPDX-License-Identifier: (GPL-2.0-only OR BSD-2-Clause) */
/* All maps but those of flow_maps.h. The table at the top of orch.c says which side writes each
 * map. Sizes here are defaults; user space sets others before load.
 */
#ifndef ORCH_MAPS_H
#define ORCH_MAPS_H

#include "flow_maps.h"
#include "verdict.h"

struct {
	__uint(type, BPF_MAP_TYPE_ARRAY);
	__uint(max_entries, 1);
	__type(key, __u32);
	__type(value, struct node_config);
} node_config SEC(".maps");

struct {
	__uint(type, BPF_MAP_TYPE_HASH);
	__uint(max_entries, 4096);
	__uint(map_flags, BPF_F_NO_PREALLOC);
	__type(key, __be32);
	__type(value, enum member_flags);
} members SEC(".maps");

struct {
	__uint(type, BPF_MAP_TYPE_HASH);
	__uint(max_entries, 4096);
	__uint(map_flags, BPF_F_NO_PREALLOC);
	__type(key, __u32); /* interface index */
	__type(value, enum entrance_flags);
} entrances SEC(".maps");

/* The cluster's floating addresses, IPv4 as ::ffff:a.b.c.d. */
struct {
	__uint(type, BPF_MAP_TYPE_HASH);
	__uint(max_entries, 256);
	__uint(map_flags, BPF_F_NO_PREALLOC);
	__type(key, struct addr6);
	__type(value, __u32);
} floating SEC(".maps");

/* Floating address -> end of its handover, in nanoseconds since boot: see in_handover. */
struct {
	__uint(type, BPF_MAP_TYPE_HASH);
	__uint(max_entries, 256);
	__uint(map_flags, BPF_F_NO_PREALLOC);
	__type(key, __be32);
	__type(value, __u64);
} handovers SEC(".maps");

/* Floating address -> end of the wait for its flows, likewise: see awaits_flows. */
struct {
	__uint(type, BPF_MAP_TYPE_HASH);
	__uint(max_entries, 256);
	__uint(map_flags, BPF_F_NO_PREALLOC);
	__type(key, __be32);
	__type(value, __u64);
} takeovers SEC(".maps");

/* Per CPU, because an update from another CPU could tear a value while it is read. */
struct {
	__uint(type, BPF_MAP_TYPE_PERCPU_HASH);
	__uint(max_entries, 4096);
	__uint(map_flags, BPF_F_NO_PREALLOC);
	__type(key, __be32);
	__type(value, struct hop);
} hops SEC(".maps");

#define NEIGHBOUR_BITS 10

/* Hash of a next hop -> the next hop and a tick: see neighbour.h. */
struct {
	__uint(type, BPF_MAP_TYPE_ARRAY);
	__uint(max_entries, 1 << NEIGHBOUR_BITS);
	__type(key, __u32);
	__type(value, __u64);
} neighbours SEC(".maps");

struct {
	__uint(type, BPF_MAP_TYPE_HASH);
	__uint(max_entries, 65536);
	__uint(map_flags, BPF_F_NO_PREALLOC);
	__type(key, __be32);
	__type(value, struct endpoint);
} endpoints SEC(".maps");

struct {
	__uint(type, BPF_MAP_TYPE_HASH);
	__uint(max_entries, 1 << 18);
	__uint(map_flags, BPF_F_NO_PREALLOC);
	__type(key, struct net_pair);
	__type(value, __u32);
} net_pairs SEC(".maps");

struct {
	__uint(type, BPF_MAP_TYPE_HASH);
	__uint(max_entries, 8192);
	__uint(map_flags, BPF_F_NO_PREALLOC);
	__type(key, struct frontend_key);
	__type(value, struct frontend);
} frontends SEC(".maps");

struct {
	__uint(type, BPF_MAP_TYPE_HASH);
	__uint(max_entries, 8192);
	__uint(map_flags, BPF_F_NO_PREALLOC);
	__type(key, struct frontend6_key);
	__type(value, struct frontend);
} frontends6 SEC(".maps");

struct {
	__uint(type, BPF_MAP_TYPE_ARRAY);
	__uint(max_entries, 65536);
	__type(key, __u32);
	__type(value, struct backend);
} backends SEC(".maps");

/* Frontend id -> Maglev table. The table's size is in its first element, so replacing the
 * inner map changes size and places at once. An element holds 16 places because the kernel
 * rounds each array element up to 8 bytes.
 */
struct maglev_tables {
	__uint(type, BPF_MAP_TYPE_ARRAY_OF_MAPS);
	__uint(max_entries, 8192);
	__uint(key_size, sizeof(__u32));
	__array(
	    values, struct {
		    __uint(type, BPF_MAP_TYPE_ARRAY);
		    __uint(max_entries, 1);
		    __uint(map_flags, BPF_F_INNER_MAP);
		    __uint(key_size, sizeof(__u32));
		    __uint(value_size, sizeof(union table_part));
	    });
};

struct maglev_tables tables SEC(".maps");

/* The tables for the flows that a restraint has turned away. */
struct maglev_tables detours SEC(".maps");

struct {
	__uint(type, BPF_MAP_TYPE_HASH);
	__uint(max_entries, 65536);
	__uint(map_flags, BPF_F_NO_PREALLOC);
	__type(key, __u32); /* backend id */
	__type(value, struct restraint);
} restraints SEC(".maps");

struct {
	__uint(type, BPF_MAP_TYPE_HASH);
	__uint(max_entries, 4096);
	__uint(map_flags, BPF_F_NO_PREALLOC);
	__type(key, __u32); /* frontend id */
	__type(value, struct gap);
} gaps SEC(".maps");

/* Tells a repeated SYN from a first one, so that a waiting connection is counted once. */
struct {
	__uint(type, BPF_MAP_TYPE_LRU_HASH);
	__uint(max_entries, 2048);
	__type(key, __u64); /* see count_waiting */
	__type(value, __u8);
} waiting SEC(".maps");

struct {
	__uint(type, BPF_MAP_TYPE_LRU_HASH);
	__uint(max_entries, 4096);
	__type(key, struct fragment_key);
	__type(value, struct fragment);
} fragments SEC(".maps");

struct {
	__uint(type, BPF_MAP_TYPE_LRU_HASH);
	__uint(max_entries, 4096);
	__type(key, struct fragment6_key);
	__type(value, struct fragment);
} fragments6 SEC(".maps");

/* Counters: see stats.h. */
struct {
	__uint(type, BPF_MAP_TYPE_PERCPU_ARRAY);
	__uint(max_entries, 1024);
	__type(key, __u32);
	__type(value, struct stats);
} frontend_stats SEC(".maps");

struct {
	__uint(type, BPF_MAP_TYPE_PERCPU_ARRAY);
	__uint(max_entries, 4096);
	__type(key, __u32);
	__type(value, struct stats);
} backend_stats SEC(".maps");

struct {
	__uint(type, BPF_MAP_TYPE_PERCPU_ARRAY);
	__uint(max_entries, 1024);
	__type(key, __u32); /* frontend id */
	__type(value, struct handshakes);
} handshakes SEC(".maps");

struct {
	__uint(type, BPF_MAP_TYPE_PERCPU_ARRAY);
	__uint(max_entries, 1024);
	__type(key, __u32); /* slot of a task */
	__type(value, struct counter);
} reply_stats SEC(".maps");

struct {
	__uint(type, BPF_MAP_TYPE_PERCPU_HASH);
	__uint(max_entries, 8192);
	__uint(map_flags, BPF_F_NO_PREALLOC);
	__type(key, __u32);
	__type(value, struct stats);
} more_frontend_stats SEC(".maps");

struct {
	__uint(type, BPF_MAP_TYPE_PERCPU_HASH);
	__uint(max_entries, 65536);
	__uint(map_flags, BPF_F_NO_PREALLOC);
	__type(key, __u32);
	__type(value, struct stats);
} more_backend_stats SEC(".maps");

struct {
	__uint(type, BPF_MAP_TYPE_PERCPU_HASH);
	__uint(max_entries, 8192);
	__uint(map_flags, BPF_F_NO_PREALLOC);
	__type(key, __u32);
	__type(value, struct handshakes);
} more_handshakes SEC(".maps");

struct {
	__uint(type, BPF_MAP_TYPE_PERCPU_HASH);
	__uint(max_entries, 4096);
	__uint(map_flags, BPF_F_NO_PREALLOC);
	__type(key, __u32);
	__type(value, struct counter);
} more_reply_stats SEC(".maps");

/* Shared by all CPUs: it is written once for each connection, and a copy takes 1 MB. */
struct {
	__uint(type, BPF_MAP_TYPE_ARRAY);
	__uint(max_entries, 65536);
	__type(key, __u32); /* backend id */
	__type(value, struct handshake_sum);
} handshake_sums SEC(".maps");

/* Connections that a backend has refused or reset: see count_failure. */
struct {
	__uint(type, BPF_MAP_TYPE_ARRAY);
	__uint(max_entries, 65536);
	__type(key, __u32); /* backend id */
	__type(value, __u64);
} failures SEC(".maps");

/* Shared by all CPUs, so that user space reads all backends in one call. */
struct {
	__uint(type, BPF_MAP_TYPE_ARRAY);
	__uint(max_entries, 65536);
	__type(key, __u32); /* backend id */
	__type(value, struct outcomes);
} outcomes SEC(".maps");

/* Frontend id -> the port of its last completed handshake: see count_refusal. */
struct {
	__uint(type, BPF_MAP_TYPE_ARRAY);
	__uint(max_entries, 8192);
	__type(key, __u32);
	__type(value, __u32);
} served_ports SEC(".maps");

/* Node -> sum of the counters of its deleted backends. User space keeps the sum, so that
 * the total for a node never decreases.
 */
struct {
	__uint(type, BPF_MAP_TYPE_HASH);
	__uint(max_entries, 4096);
	__uint(map_flags, BPF_F_NO_PREALLOC);
	__type(key, __be32);
	__type(value, struct stats);
} departed SEC(".maps");

struct {
	__uint(type, BPF_MAP_TYPE_PERCPU_ARRAY);
	__uint(max_entries, 64);
	__type(key, enum verdict); /* an enum, so that BTF has the names of the verdicts */
	__type(value, struct counter);
} verdicts SEC(".maps");

struct {
	__uint(type, BPF_MAP_TYPE_PERCPU_ARRAY);
	__uint(max_entries, 64);
	__type(key, __u32); /* the verdict */
	__type(value, struct example);
} examples SEC(".maps");

struct {
	__uint(type, BPF_MAP_TYPE_LPM_TRIE);
	__uint(max_entries, 1 << 22);
	__uint(map_flags, BPF_F_NO_PREALLOC);
	__type(key, struct rule_key);
	__type(value, struct rule);
} rules SEC(".maps");

/* Single addresses, IPv4 as ::ffff:a.b.c.d. In the trie, 100,000 would take 17 steps. The trie has
 * the addresses that do not fit into this map.
 */
struct {
	__uint(type, BPF_MAP_TYPE_HASH);
	__uint(max_entries, 1 << 17);
	__uint(map_flags, BPF_F_NO_PREALLOC);
	__type(key, struct addr6);
	__type(value, __u32);
} blocked SEC(".maps");

struct {
	__uint(type, BPF_MAP_TYPE_HASH);
	__uint(max_entries, 8192);
	__uint(map_flags, BPF_F_NO_PREALLOC);
	__type(key, __u32);
	__type(value, struct guard);
} guards SEC(".maps");

struct {
	__uint(type, BPF_MAP_TYPE_HASH);
	__uint(max_entries, 8192);
	__uint(map_flags, BPF_F_NO_PREALLOC);
	__type(key, __be32);
	__type(value, struct caller);
} callers SEC(".maps");

/* Client -> the time up to which it has used its share, in nanoseconds since boot. */
struct {
	__uint(type, BPF_MAP_TYPE_LRU_HASH);
	__uint(max_entries, 8192);
	__type(key, struct share_key);
	__type(value, __u64);
} shares SEC(".maps");

struct {
	__uint(type, BPF_MAP_TYPE_LRU_HASH);
	__uint(max_entries, 8192);
	__type(key, struct resolved_key);
	__type(value, struct resolved);
} resolved SEC(".maps");

/* User space takes the entries out every few seconds, and after each change of a rule. */
struct {
	__uint(type, BPF_MAP_TYPE_LRU_HASH);
	__uint(max_entries, 8192);
	__type(key, struct call_key);
	__type(value, struct call);
} calls SEC(".maps");

struct {
	__uint(type, BPF_MAP_TYPE_LRU_HASH);
	__uint(max_entries, 8192);
	__type(key, struct flow_key);
	__type(value, struct talk);
} talks SEC(".maps");

static __always_inline struct node_config *config(void)
{
	__u32 zero = 0;

	return bpf_map_lookup_elem(&node_config, &zero);
}

static __always_inline struct endpoint *endpoint(__be32 addr)
{
	return bpf_map_lookup_elem(&endpoints, &addr);
}

static __always_inline bool is_member(__be32 addr)
{
	return bpf_map_lookup_elem(&members, &addr) != NULL;
}

/* Can this node encrypt packets for another node? */
static __always_inline bool can_encrypt_to(const struct node_config *cfg, __be32 node)
{
	enum member_flags *flags = bpf_map_lookup_elem(&members, &node);

	return cfg->tunnel != WIREGUARD_MISSING && flags && (*flags & MEMBER_ENCRYPTS);
}

/* Does a rule for the pair of this node and another apply? */
static __always_inline bool pair_has(const struct node_config *cfg, __be32 node,
				     enum member_flags rule)
{
	enum member_flags *flags;

	if (!cfg->tunnel)
		return false;
	flags = bpf_map_lookup_elem(&members, &node);
	return flags && (*flags & rule);
}

/* Does the address belong to a task on an encrypted network? */
static __always_inline bool on_encrypted_network(__be32 addr)
{
	struct endpoint *ep = endpoint(addr);

	return ep && (ep->flags & ENDPOINT_ENCRYPTED);
}

/* Must packets between an endpoint and an address be encrypted between nodes? Yes if one
 * of the two is on an encrypted network.
 */
static __always_inline bool must_encrypt(const struct node_config *cfg, const struct endpoint *ep,
					 __be32 other)
{
	if (!cfg->tunnel)
		return false;
	if (ep->flags & ENDPOINT_ENCRYPTED)
		return true;
	return on_encrypted_network(other);
}

static __always_inline bool in_pool(const struct node_config *cfg, __be32 addr)
{
	return (addr & cfg->pool_mask) == cfg->pool;
}

/* Is the address in the cluster's IPv6 prefix? */
static __always_inline bool in_pool6(const struct node_config *cfg, const struct addr6 *a)
{
	return a->w[0] == cfg->pool6[0] && a->w[1] == cfg->pool6[1] && a->w[2] == cfg->pool6[2];
}

/* The IPv6 address of an endpoint, a virtual IP or a node of the cluster. */
static __always_inline struct addr6 address6(const struct node_config *cfg, __be32 addr)
{
	return (struct addr6){.w = {cfg->pool6[0], cfg->pool6[1], cfg->pool6[2], addr}};
}

/* Can tasks on this node use IPv6? */
static __always_inline bool has_ipv6(const struct node_config *cfg)
{
	return cfg->pool6[0] && cfg->mtu >= IPV6_MIN_MTU + OVERLAY_OVERHEAD;
}

static __always_inline bool share_network(__u64 a, __u64 b)
{
	struct net_pair pair = {.a = a, .b = b};

	if (a == b)
		return a != 0;
	return bpf_map_lookup_elem(&net_pairs, &pair) != NULL;
}

#endif
