//go:build ignore

// SPDX-License-Identifier: (GPL-2.0-only OR BSD-2-Clause)
/*
 * orch's data plane. Six programs, one source:
 *
 *   uplink_xdp   at XDP on the uplink, if its driver supports native XDP
 *   uplink_tc    at TC ingress on the uplink and on all other devices where clients enter,
 *                or other nodes' packets: a second card in the uplink's subnet
 *   from_task    at TC ingress on the host side of every task's veth
 *   from_node    at TC ingress on the node's loopback device
 *   from_tunnel  at TC ingress on the WireGuard devices, if there are any
 *   from_merge   at TC ingress on the merge device: see unmark.h
 *
 * The overlay is the VXLAN between the nodes. WireGuard encrypts some of its packets. Names
 * that outlive a release say "tunnel" for both: from_tunnel and node_config.tunnel mean
 * WireGuard, FORWARDED_TUNNEL means the overlay.
 *
 * uplink_xdp handles the simple packets. It passes all others up unchanged, and uplink_tc
 * handles them. So packets take the same path with and without XDP.
 *
 * At TC, a "packet" can be up to 64 KB of a stream: see offload.h.
 *
 * A client calls a published port of any node
 *
 *   client --> A: finds the backend by the flow, or for a new flow by the frontend's
 *              Maglev table. The backend is task T on node B. The packet goes to B in
 *              VXLAN, byte for byte: kind CLIENT, inner MAC = T, VNI = T's port.
 *   B: the session {client, T} stores {destination that the client used, A}.
 *      The destination becomes T:port, and the packet enters T's namespace.
 *   T --> B: finds the session. The source becomes the destination that the client used.
 *              The reply goes to A in VXLAN: kind RETURN.
 *   A: removes the VXLAN header. The reply goes to the client by the routing table.
 *
 * A remembers only which backend a flow has. If A fails, connections through it break, unless
 * the network brings their packets to another node: that node chooses the same backend.
 *
 * If A is B, the packet does not leave the node. T always sees the client's address.
 *
 *   With direct server return (FRONTEND_DSR) the inner source MAC requests it, and the
 *   session stores the request. T's replies then go from B straight to the client, by B's
 *   routing table, with the address that the client used as their source. FIN and RST
 *   still go through A, which must know that the connection ends.
 *
 * A task calls a virtual IP, or a published port of any node or floating address
 *
 *   The same path, with the task's node as A. The reply returns to the task. Virtual IPs
 *   keep the port, and answer only tasks that share a network with the service.
 *
 * The node calls a published port of its own
 *
 *   The same path, from the node's loopback device and back to it. The task sees the node's
 *   address instead of 127.0.0.1.
 *
 * A task calls another task
 *
 *   The two must share a network. On one node, the packet enters the other namespace
 *   directly. Between nodes it travels in VXLAN: kind DIRECT.
 *
 * The kernel routes and masquerades all other packets from a task, if one of the task's
 * networks has access to the outside. A task can only send from its own address. Refusals are
 * ICMP errors, so that applications fail at once.
 *
 * VXLAN is accepted from members only; the source is checked before anything else. A task must
 * not send VXLAN to a member, because masquerading would give it a member's address. Packets
 * outside the overlay from or to a task or a virtual IP are dropped, except replies that
 * netfilter knows (may_be_masqueraded_reply). A machine with an unused address of the pool is a
 * client like any other, but tasks cannot call it. Loopback addresses are the kernel's.
 *
 * Half-broken backends
 *
 *   A counts what becomes of connections (outcome.h). If user space finds that a backend does much
 *   worse than the others, it restrains the backend, and new flows take a detour (table.h).
 *
 * Between two tasks
 *
 *   While a service's next task is on its way, A leaves new connections unanswered (wait.h).
 *
 * Users' rules
 *
 *   The ingress node judges clients (clients.h), and a task's node judges its calls (reach.h).
 *
 * Encrypted networks
 *
 *   VXLAN from and to a task on an encrypted network goes through a WireGuard device. The
 *   device's peers are the other nodes, by underlay address. WireGuard wraps the whole VXLAN
 *   packet in another one between the same two nodes. Packets that cannot be encrypted are
 *   dropped, and so are packets that arrive in clear. The rule is per task: it also applies to
 *   the task's clients and to its peers on networks that are not encrypted.
 *
 *   A pair of nodes can have the same rule for all of its tasks. Sending and dropping then have
 *   a flag each in members, so that the rule can begin and end without a lost packet. Replies
 *   with direct server return do not pass between nodes, and stay as they are.
 *
 * A fragment follows its first one, which has the ports. If the first one is late, a fragment
 * follows the last fragmented datagram between the same addresses (fragments.h). An ICMP error
 * follows the flow of the packet that it quotes. A packet too big for the overlay is answered with
 * "fragmentation needed"; a client's datagram that may be fragmented is split in two.
 *
 * Known limits
 *
 *   - A task cannot connect to a backend by virtual IP and directly at the same time if its
 *     two source ports are 32768 apart (shifted_port has the few other pairs). That needs a
 *     task that chooses its ports, or a port range of more than half of all ports.
 *   - A process of the node cannot connect by IPv6 to a task on the node directly and by a
 *     published port from the same source port.
 *   - The node, or a masqueraded task, may call from a source port with the number of a
 *     published port. Replies are then taken for a client's packets if the connection was open
 *     before the port was published, or if it is UDP. Replies to a task's datagrams are
 *     recognized for half a minute.
 *   - Frames with a VLAN tag pass. XDP does not see a tag that the device has removed.
 *
 * IPv6
 *
 *   Between nodes, all packets are VXLAN over IPv4. Inner packets can be IPv4 or IPv6, and
 *   take the same paths. The programs identify the cluster's addresses by the IPv4 address in
 *   them (types.h). XDP passes IPv6 up to TC. IPv6 needs an MTU of 1280 bytes in the overlay;
 *   on a node with less, tasks have no IPv6, and the node's own IPv6 packets pass.
 *
 * Maps
 *
 *   User space makes its maps equal to the network plan on each change. The package comment of
 *   pkg/plan/network says how a node learns of a task on another node. The programs write flows,
 *   sessions and fragments; user space deletes the expired ones. If a task's socket has gone
 *   without a FIN or reset, user space on B sends the reset: see pkg/net/dataplane/abandoned.go.
 *
 *   map            type      content                            written
 *   node_config    array     this node                          by user space
 *   members        hash      underlay addresses of the nodes    by user space
 *   entrances      hash      device -> what arrives there       by user space
 *   floating       hash      the cluster's floating addresses   by user space
 *   handovers      hash      floating address -> end of a move  by user space
 *   takeovers      hash      likewise, at the new holder        by user space
 *   hops           hash      node -> next hop, per CPU          on all nodes
 *   neighbours     array     next hop -> last use by the kernel on all nodes
 *   endpoints      hash      task address -> node, veth         by user space
 *   net_pairs      hash      sets of networks that overlap      by user space
 *   frontends      hash      address, port -> id                by user space
 *   frontends6     hash      the same by IPv6 address           by user space
 *   backends       array     id -> address, node, draining      by user space
 *   tables         array of  frontend id -> Maglev table        by user space
 *   restraints     hash      backend id -> share of its flows   by user space
 *   detours        array of  frontend id -> table for the rest  by user space
 *   gaps           hash      frontend id -> end of its wait     by user space
 *   waiting        LRU hash  connections that have waited       at A
 *   rules          trie      lists of ranges and of ports       by user space
 *   blocked        hash      single blocked addresses           by user space
 *   guards         hash      frontend id -> allow and limit     by user space
 *   callers        hash      task address -> its reach          by user space
 *   resolved       LRU hash  addresses of names in a reach      by user space
 *   shares         LRU hash  client -> use of its limit         at A
 *   calls          LRU hash  allowed and refused calls          on all nodes
 *   talks          LRU hash  task-to-task flow -> its caller    at tasks with x-orch.reach
 *   flows          hash      client's flow -> backend           at A
 *   brief_flows    LRU hash  the same, new and closed ones      at A
 *   sessions       hash      {client, T} -> return path         at B
 *   brief_sessions LRU hash  the same, new and closed ones      at B
 *   udp_flows, udp_brief_flows and so on                        the same for UDP
 *   allowances     array     task -> UDP sessions in this tick  at B
 *   fragments      LRU hash  datagram -> its ports              on all nodes
 *   flows6, brief_flows6 and so on                              the same for IPv6
 *   frontend_stats, backend_stats, handshakes, verdicts         per-CPU counters
 *   reply_stats    per-CPU   task -> its replies                at B
 *   more_frontend_stats and so on                               the same for high ids
 *   handshake_sums array     backend id -> number and duration  at A
 *   failures       array     backend id -> refused and reset    at A
 *   outcomes       array     backend id -> fate of connections  at A
 *   served_ports   array     frontend id -> a port that works   at A
 *   departed       hash      node -> counters of deleted backends  by user space
 *   examples       per-CPU   last packet of each drop reason    on all nodes
 *   unmarking      per-CPU   replies on the way to from_merge   at A
 *   packet_room    per-CPU   scratch memory: struct scratch     on all nodes
 */
#include "xdp.h"
#include "node.h"
#include "wireguard.h"
#include "task.h"
#include "uplink.h"

SEC("xdp")
int uplink_xdp(struct xdp_md *xdp)
{
	struct node_config *cfg = config();
	struct frontend *fe;
	struct target t = {};
	enum choice choice;
	struct packet p;

	if (!cfg || !cfg->underlay ||
	    parse((void *)(long)xdp->data, (void *)(long)xdp->data_end, 0, &p) != PARSED ||
	    p.fragment != WHOLE)
		return XDP_PASS;
	if (is_overlay(cfg, &p))
		return xdp_return(xdp, cfg, &p);
	/* TC decides whether an address of the pool is a task's. */
	if (in_pool(cfg, p.saddr) || in_pool(cfg, p.daddr) || is_loopback(p.saddr) ||
	    is_loopback(p.daddr) || p.multicast)
		return XDP_PASS;
	if (!continue_flow(&p, &t)) {
		p.from_outside = true;
		fe = find_published(xdp, cfg, &p, false);
		choice = fe ? choose_backend(&p, fe, &t) : NO_BACKEND;
		if (choice == REFUSED)
			return xdp_drop(xdp, &p, p.len, t.refusal);
		if (choice != CHOSEN)
			return XDP_PASS;
	}
	return xdp_send_overlay(xdp, cfg, &p, &t);
}

SEC("tc")
int uplink_tc(struct __sk_buff *skb)
{
	struct node_config *cfg = config();

	if (!cfg || !cfg->underlay)
		return PASS;
	return from_uplink(skb, cfg);
}

SEC("tc")
int from_task(struct __sk_buff *skb)
{
	struct node_config *cfg = config();

	if (!cfg || !cfg->underlay)
		return PASS;
	return from_task_ip(skb, cfg);
}

SEC("tc")
int from_node(struct __sk_buff *skb)
{
	struct node_config *cfg = config();

	if (!cfg || !cfg->underlay)
		return PASS;
	return from_node_ip(skb, cfg);
}

SEC("tc")
int from_tunnel(struct __sk_buff *skb)
{
	struct node_config *cfg = config();

	if (!cfg || !cfg->underlay)
		return TC_ACT_SHOT;
	return from_wireguard(skb, cfg);
}

SEC("tc")
int from_merge(struct __sk_buff *skb)
{
	struct node_config *cfg = config();

	if (!cfg || !cfg->underlay)
		return TC_ACT_SHOT;
	return from_merge_device(skb, cfg);
}

char _license[] SEC("license") = "Dual BSD/GPL";
