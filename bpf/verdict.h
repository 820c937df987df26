/* SPDX-License-Identifier: (GPL-2.0-only OR BSD-2-Clause) */
/* All verdicts. User space takes the names from BTF: DROP_NOT_MEMBER becomes the drop
 * reason "not-member", FORWARDED_TUNNEL the verdict "forwarded-tunnel" (into the overlay).
 */
#ifndef ORCH_VERDICT_H
#define ORCH_VERDICT_H

enum verdict {
	VERDICT_NONE = 0,

	/* Forwarded, passed to the kernel, or answered. */
	DELIVERED,	   /* to a task on this node */
	FORWARDED_TUNNEL,  /* client's packet, to the backend's node */
	FORWARDED_RETURN,  /* reply, to the ingress node */
	FORWARDED_OVERLAY, /* task to task, to the other node */
	SENT_TO_CLIENT,	   /* reply, from this node to the client */
	PASSED_NO_BACKEND, /* published port without an available backend: the kernel refuses */
	PASSED_OPTIONS,	   /* IP options: the kernel decides */
	PASSED_FRAGMENT,   /* the first fragment was not seen */
	PASSED_OUTSIDE,	   /* task to an address outside the cluster */
	ANSWERED_ECHO,	   /* ping of a virtual IP */
	ANSWERED_TOO_BIG,  /* with ICMP "fragmentation needed" */

	/* Dropped. */
	DROP_NOT_MEMBER,	  /* VXLAN from an address that is no member's */
	DROP_MALFORMED,		  /* to the overlay's port, but truncated or no VXLAN */
	DROP_NOT_ENCAPSULATED,	  /* to or from a task or virtual IP, outside the overlay */
	DROP_SPOOFED,		  /* not from the task's own address, or loopback */
	DROP_ISOLATED,		  /* no common network */
	DROP_INTERNAL,		  /* to the outside, from internal networks only */
	DROP_UNKNOWN_DESTINATION, /* in the pool, but no endpoint */
	DROP_NO_BACKEND,	  /* virtual IP without an available backend */
	DROP_NOT_HERE,		  /* overlay packet for an endpoint that is not on this node */
	DROP_UNSUPPORTED,	  /* protocol or IP option that tasks cannot use */
	DROP_FRAGMENT,		  /* from a task, and the first fragment was not seen */
	DROP_COLLISION,		  /* no free client port for the session */
	DROP_NO_ROUTE,		  /* to a node, a client, or the outside */
	DROP_REWRITE,		  /* the packet could not be resized */

	/* Added later. New verdicts go to the end, because the counters outlive the
	 * programs.
	 */
	ANSWERED_PROBE,	     /* another node's probe */
	DROP_TOO_BIG,	     /* for the overlay, and no ICMP error can be sent */
	ABSORBED_LINK_LOCAL, /* link-local IPv6 from a task, or IPv6 without support */
	ANSWERED_RESET,	     /* the connection's backend was deleted */
	DROP_MOVING,	     /* possible reply while sessions are copied: see may_be_reply */

	/* Counted in addition to the packet's own verdict: the flow may be forgotten. */
	FULL_FLOWS,    /* flows is full */
	FULL_SESSIONS, /* sessions is full */

	/* Forwarded. */
	SENT_DSR, /* reply, straight to the client with the ingress node's address */

	/* Dropped. */
	DROP_IN_CLEAR,	    /* unencrypted, but its task or its pair of nodes encrypts */
	DROP_NOT_ENCRYPTED, /* must be encrypted, but one of the nodes has no key */
	DROP_FORGED,	    /* VXLAN from a task to a member */
	DROP_MULTICAST,	    /* multicast or broadcast from a task */

	/* Dropped by a user's rule: see clients.h and reach.h. */
	DROP_BLOCKED,	   /* the client's address is blocked */
	DROP_NOT_ALLOWED,  /* the port does not allow the client */
	DROP_OVER_LIMIT,   /* the client opens too many connections */
	DROP_NOT_IN_REACH, /* the task may not call the destination */

	/* Left unanswered. It is no drop for users, because the client repeats it. */
	WAITING, /* for the service's next task (wait.h), or for its flow (awaits_flows) */

	/* Counted in addition to the verdict of a first fragment: see fragments.h. */
	DROP_FRAGMENT_ORDER, /* an earlier fragment of the datagram went to another receiver */

	/* Dropped. */
	DROP_LINK_LOCAL, /* to a metadata service, from a deployer's task without the grant */

	VERDICTS
};

_Static_assert(VERDICTS <= 64, "the verdicts map is too small");

#endif
