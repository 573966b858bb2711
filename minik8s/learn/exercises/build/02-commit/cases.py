"""Shows single leaders their followers' progress, plays figure 8 of the Raft paper, and runs the simulator."""

from collections.abc import Callable

from minik8s.etcd_raft.raft import leader
from minik8s.etcd_raft.raft.core import Config, Raft, Role
from minik8s.etcd_raft.raft.messages import ConfState, Entry, Message, MessageType
from minik8s.etcd_raft.raft.node import RawNode
from minik8s.learn.raftcases import member, simulate
from minik8s.learn.story import Story, case


def lead(story: Story, size: int, earlier: tuple[int, ...] = (), learners: tuple[int, ...] = ()) -> Raft:
    """Return the leader of term 3. Its log has the ``earlier`` terms, and five entries of its own."""
    raft = member(earlier, term=2, size=size, learners=learners)
    raft.transfer_campaign()
    raft.become_leader()
    raft.append_entries([Entry(0, 0, b"data") for _ in range(4)])
    with_learners = f", and the learners are {list(learners)}" if learners else ""
    story.scene(f"the voters are {sorted(raft.voters)}{with_learners}")
    story.say(f"member 1 leads in term 3, and its log has the terms {[*earlier, 3, 3, 3, 3, 3]}")
    return raft


def show(story: Story, raft: Raft, matches: list[int], safe: int) -> None:
    """Set the members' match indexes, in the order of their ids, and require the commit index ``safe``."""
    for member_id, match in enumerate(matches, 1):
        raft.progress[member_id].match = match
    raft.log.stable = matches[0]
    before = raft.log.committed
    story.say(f"the match indexes are {dict(enumerate(matches, 1))}")
    moved = leader.maybe_commit(raft)
    committed = raft.log.committed
    story.say(f"the commit index is {committed}, and maybe_commit returns {moved}")
    story.require(committed >= before, "The commit index went back, but clients were told that those writes are done.")
    story.require(committed <= safe, f"Entry {committed} is committed, but a leader without it could still be elected.")
    story.require(committed == safe, "More than that is safe for good, and its clients are kept waiting.")
    story.require(bool(moved) == (committed > before), "The result does not say whether the commit index moved.")


@case("An entry is committed once a majority of the voters has it on disk.")
def majority(story: Story) -> None:
    raft = lead(story, 3)
    show(story, raft, [5, 0, 0], 0)
    show(story, raft, [5, 2, 0], 2)
    show(story, raft, [5, 2, 1], 2)
    show(story, raft, [5, 2, 5], 5)
    show(story, lead(story, 5), [5, 1, 4, 0, 3], 3)
    show(story, lead(story, 4), [5, 4, 2, 1], 2)
    show(story, lead(story, 2), [5, 1], 1)
    show(story, lead(story, 1), [5], 5)


@case("The leader's own disk counts like any other, and a learner's not at all.")
def voters(story: Story) -> None:
    raft = lead(story, 3)
    story.say("the leader's disk is slow")
    show(story, raft, [1, 4, 0], 1)
    show(story, raft, [1, 4, 3], 3)
    raft = lead(story, 3, learners=(4, 5))
    show(story, raft, [5, 1, 1, 5, 5], 1)
    show(story, lead(story, 3, learners=(4, 5)), [5, 5, 0, 0, 0], 5)


@case("The commit index never goes back, and committing makes room for new writes.")
def bookkeeping(story: Story) -> None:
    raft = lead(story, 3)
    show(story, raft, [5, 4, 0], 4)
    story.say("member 4 joins as a voter, with an empty log")
    raft.voters.add(4)
    raft.progress[4] = type(raft.progress[3])(1, 1)
    show(story, raft, [5, 4, 0, 0], 4)
    show(story, raft, [5, 5, 5, 0], 5)
    story.require(
        raft.uncommitted_size == 0,
        f"All is committed, but the leader counts {raft.uncommitted_size} bytes as waiting. At 64 MiB it stops.",
    )


class Cluster:
    """Five members, whose messages carry one entry each and arrive only where the story lets them."""

    def __init__(self) -> None:
        ids = [1, 2, 3, 4, 5]
        configs = [Config(id, lambda _: 0, max_message_size=1, check_quorum=False, pre_vote=False) for id in ids]
        self.nodes = {config.id: RawNode(config, conf=ConfState(ids)) for config in configs}

    def deliver(self, arrives: Callable[[Message], bool]) -> None:
        while busy := [node for node in self.nodes.values() if node.has_ready()]:
            ready = busy[0].ready()
            busy[0].advance()
            for message in filter(arrives, ready.messages + ready.promises):
                self.nodes[message.to].step(message)

    def elect(self, id: int, voters: set[int], arrives: Callable[[Message], bool]) -> None:
        """Restart a member, and let it campaign among ``voters`` until it leads. ``arrives`` picks its appends."""
        raft = self.nodes[id].raft
        raft.become_follower(raft.term, 0)
        while raft.role != Role.LEADER:
            self.nodes[id].campaign()
            self.deliver(lambda m: m.to in {id, *voters} and (m.type != MessageType.APPEND or arrives(m)))

    def logs(self) -> str:
        logs = {id: node.raft.log for id, node in self.nodes.items()}
        return "  ".join(f"{id}: {[entry.term for entry in log.slice(1, 9)]}" for id, log in logs.items())


@case("A committed entry survives every change of leader.")
def changing_leaders(story: Story) -> None:
    cluster = Cluster()
    cluster.elect(1, {2, 3, 4, 5}, lambda m: True)
    cluster.nodes[1].propose(b"x=1")
    cluster.deliver(lambda m: m.to in (1, 2))
    story.scene("member 1 leads in term 1, sends the write x=1 (entry 2) to member 2, and crashes")
    cluster.elect(5, {3, 4}, lambda m: False)
    story.say("members 3 and 4 elect member 5 for term 2; it appends an entry 2 of its own, and crashes")
    story.say(f"    the terms in the logs are  {cluster.logs()}")
    cluster.elect(1, {2, 3}, lambda m: m.to == 2 or m.index < 2 or cluster.nodes[3].raft.log.last_index < 2)
    story.say("member 1 returns, is elected for term 3, and copies x=1 to member 3")
    story.say(f"    the terms in the logs are  {cluster.logs()}")
    committed = cluster.nodes[1].raft.log.committed
    story.say(f"member 1 has the commit index {committed}, and crashes")
    cluster.elect(5, {3, 4}, lambda m: True)
    story.say("member 5 returns; its last term beats those of members 3 and 4, so they elect it for term 4")
    story.say(f"    the terms in the logs are  {cluster.logs()}")
    story.require(committed < 2, "The client was told that x=1 is stored, and the new leader has overwritten it.")


@case("Entries of earlier terms are committed as soon as that is safe.")
def earlier_terms(story: Story) -> None:
    raft = lead(story, 3, earlier=(1, 2))
    show(story, raft, [7, 2, 0], 0)
    show(story, raft, [7, 3, 0], 3)


@case("30 simulated clusters stay safe through crashes and partitions, and recover.", seeds=30)
def simulation(story: Story) -> None:
    simulate(story)
