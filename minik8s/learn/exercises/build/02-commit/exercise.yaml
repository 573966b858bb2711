title: Decide when a write is committed
build:
  file: etcd_raft/raft/leader.py
  functions: [maybe_commit]
task: |
  When kubectl prints "created", the store has made a promise: this write will
  survive, whoever crashes and whoever leads next. You write the few lines that
  decide when the leader may make that promise.

  The leader appends each write to its log as an entry, with an index (1, 2, 3
  and so on) and the leader's term, and copies it to the others. The commit
  index says how much of the log is promised. Committing an entry commits all
  before it. The leader calls maybe_commit whenever a member reports progress:

      raft.voters                  the ids of the members that count; the
                                   others are learners, which only listen
      raft.progress[id].match      up to this index, that member has the leader's
                                   log on disk; the leader is in here too
      raft.term                    the leader's term
      raft.log.term(index)         the term of an entry
      raft.log.committed           the commit index, which never goes back
      _commit(raft, index)         moves it; use this, as it also keeps accounts

  Commit as much as is safe, and return whether the commit index moved.

  What is safe? An entry is safe once nobody who lacks it can be elected, since
  a new leader overwrites whatever differs from its own log. A candidate needs
  the votes of a majority. A voter refuses a candidate whose last entry has an
  earlier term than its own last entry, or the same term and a lower index.

  So an entry must at least be on a majority of the voters. Is that always
  enough? Bear in mind that a leader also copies entries that it has inherited
  from earlier terms. If you are not sure, try it: the check tells a story.
hints:
  - |
    Five voters have the match indexes 9, 7, 7, 4 and 2. Which is the highest
    index that three of them have? Where is it if you sort them? And with four
    voters?
  - |
    An entry of term 1 is the last one on a majority. Another member lacks it,
    but its own last entry is of term 2. Who would refuse that member a vote?
  - |
    Nobody would, unless the majority also has an entry of the leader's own term.
    So count copies only of such an entry. The older ones are committed with it.
explanation: |
  Being on a majority does not protect an entry, because votes go by the term of
  the last entry. An old entry on a majority can lose to a newer one that a
  single member has. This is figure 8 of the Raft paper. An entry of the current
  term has no such rival, and shields everything before it.

  It is also why a new leader begins by appending an empty entry: without one,
  what it has inherited could not be committed until somebody wrote again.

  Every write to the course's cluster now waits for your function. See it keep
  its promise with two members of three, and refuse to with one:

      mk8s pause etcd-2
      mk8s create configmap two-of-three
      mk8s pause etcd-1
      mk8s create configmap one-of-three --request-timeout=5s
      mk8s resume etcd-1 etcd-2
reading:
  - https://raft.github.io/raft.pdf
  - etcd_raft/raft/leader.py
