"""Raft as a pure state machine: no sockets, clock or disk, and only injected randomness. Upstream: etcd-io/raft.

Read in this order: ``messages`` (wire and storage types), ``log`` (entries, and the stable, committed and applied
indexes), ``progress`` (the leader's view of each follower), ``core`` (terms, roles and votes), ``leader`` and
``follower`` (message handling per role), ``node`` (the API: ``tick``, ``step``, ``propose``, ``ready``,
``advance``).

In each round the driver must:

  1. call ``ready = node.ready()``; ``ready.messages`` may be sent at once, since they depend on no unsynced state;
  2. write ``ready.snapshot``, ``ready.hard_state`` and ``ready.entries``, and sync if ``ready.must_sync``;
  3. only then send ``ready.promises`` (votes, acknowledgements) and apply ``ready.committed``;
  4. call ``node.advance()``, which counts this member's own vote or acknowledgement.

So no member, not even the leader, counts or applies an entry that is not on its disk.

Sources: the Raft paper and Ongaro's thesis (pre-vote 9.6, leadership transfer 3.10, ReadIndex 6.4, membership 4).
Where they are silent, etcd-io/raft's behaviour decides.
"""
