title: Elect Raft's leader
build:
  file: etcd_raft/raft/core.py
  functions: [Raft._on_vote_request, Raft._on_vote_response]
task: |
  Everything that Kubernetes knows is kept by a few store members, and every
  write goes through one of them, the leader. When it dies, the others must
  agree on a new one, over a network that loses, delays and repeats messages.
  Two leaders would be a disaster, and so would a leader that lacks a write.

  Raft divides time into numbered terms. A member that hears from no leader
  starts the next term and asks for votes. You write both sides of that.

  THE VOTER: _on_vote_request(m)

  Any two majorities share a member. So if each member backs one candidate in a
  term, a term has one leader at most. self.vote is whom this member backs in
  self.term, or 0 for nobody. It is saved to disk and cleared in each new term
  for you. Requests can arrive twice.

  A committed write is on a majority too, so a winner needs the vote of someone
  who has it. A voter therefore refuses a candidate whose log is less up to date
  than its own. Of two logs, the one whose last entry has the later term is more
  up to date. If those terms are equal, the longer one is. Compare m.log_term
  and m.index with self.log.last_term and self.log.last_index.

  A member that grants a vote gives its candidate time to win: it sets
  self.election_elapsed, the ticks since it last had news, to 0.

  Before a real VOTE, a candidate sends a PRE_VOTE: "would you vote for me in
  term m.term?" That keeps a member that cannot win from disturbing the others.
  The logs alone may decide it, and it changes nothing in the voter.

  Answer every request, with a VOTE_RESPONSE or a PRE_VOTE_RESPONSE. A yes names
  the term that was asked about, and a no names the voter's own:

      self.send(Message(MessageType.VOTE_RESPONSE, to=m.sender, term=..., reject=...))

  THE CANDIDATE: _on_vote_response(m)

  m.sender says no if m.reject, and otherwise yes. Keep the answers in
  self.votes, a dict from member to bool that is emptied before each round.
  Only members in the set self.voters count. With a majority of them,

    - a Role.PRE_CANDIDATE goes on to the real election. It calls
      self._become_candidate(), and then
      self._request_votes(MessageType.VOTE, self.term, b"");
    - a Role.CANDIDATE calls self.become_leader(), and tells the others with
      leader.broadcast_append(self).

  self.role says which it is. As soon as a majority is out of reach, either one
  gives up with self.become_follower(self.term, 0).
hints:
  - |
    A voter has two separate questions: am I still free to back this candidate,
    and is its log good enough? Which of them matters for a pre-vote?
  - |
    Which is more up to date: a log with the terms [1, 1, 2, 2, 2], or [1, 1, 3]?
    The long one may hold entries that a cut-off leader never got committed.
    Python compares tuples in just the order that you need.
  - |
    How many yeses do four voters need? And after how many noes can that no longer
    happen? If you want to skip the counting, this file already imports
    vote_result(voters, votes), which returns VoteResult.WON, LOST or PENDING.
explanation: |
  The whole proof is that two majorities overlap. The member that they share
  votes once, so a term has one leader. It also has every committed entry and
  refuses a log that is behind its own, so the leader has them all. That is why
  a Raft leader never needs to fetch anything from its followers.

  Your code never touched a socket, a disk or a clock. That let the simulator
  run it through crashes and partitions in milliseconds.

  Your election now holds the course's cluster together. Crash all three store
  members, and watch them choose a leader:

      mk8s kill etcd-0 etcd-1 etcd-2
      mk8s logs etcd-0 | grep leader
      mk8s get nodes
reading:
  - https://raft.github.io/raft.pdf
  - etcd_raft/raft/core.py
