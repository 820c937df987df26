/* SPDX-License-Identifier: (GPL-2.0-only OR BSD-2-Clause) */
/* The wait for a service's next task. A new connection's SYN gets no answer, and the client
 * repeats it. The frontend keeps its table meanwhile, for UDP and for the time after the wait.
 *
 * User space writes a gap once, and deletes it when a backend serves again. So the wait ends
 * on time without the daemon. No function here is static: see struct scratch.
 */
#ifndef ORCH_WAIT_H
#define ORCH_WAIT_H

#include "maps.h"

/* Does the wait of a frontend with FRONTEND_WAITS still last? */
__noinline int clients_wait(__u32 frontend)
{
	struct gap *gap = bpf_map_lookup_elem(&gaps, &frontend);

	return gap && bpf_ktime_get_coarse_ns() < gap->until;
}

/* Counts the connection of a SYN, unless the SYN is repeated. */
__noinline int count_waiting(__u32 frontend, __u32 client, __u32 sequence)
{
	struct gap *gap = bpf_map_lookup_elem(&gaps, &frontend);
	__u64 connection = (__u64)client << 32 | sequence;
	__u8 seen = 1;

	if (gap && !bpf_map_update_elem(&waiting, &connection, &seen, BPF_NOEXIST))
		__sync_fetch_and_add(&gap->clients, 1);
	return 0;
}

#endif
