"""Puts single members through votes and campaigns, and then whole clusters through the simulator."""

from minik8s.etcd_raft.raft.core import Raft, Role
from minik8s.etcd_raft.raft.messages import Message, MessageType
from minik8s.learn.raftcases import member, simulate
from minik8s.learn.story import Story, case

ROLES = {
    Role.FOLLOWER: "a follower",
    Role.PRE_CANDIDATE: "a pre-candidate",
    Role.CANDIDATE: "a candidate",
    Role.LEADER: "the leader",
}


def ask(story: Story, raft: Raft, sender: int, term: int, log: tuple[int, ...] = (), *, pre: bool = False) -> bool:
    """Deliver a request from a candidate with this log, check the answer's form, and return whether it is a yes."""
    kind = MessageType.PRE_VOTE if pre else MessageType.VOTE
    response_type = MessageType.PRE_VOTE_RESPONSE if pre else MessageType.VOTE_RESPONSE
    with_log = f"; its log has the terms {list(log)}" if log else ""
    story.say(f"member {sender} asks for a {'pre-vote' if pre else 'vote'} in term {term}{with_log}")
    raft.promises.clear()
    raft.step(Message(kind, to=1, sender=sender, term=term, index=len(log), log_term=log[-1] if log else 0))
    answers = raft.promises + raft.messages
    story.require(len(answers) == 1, f"Member 1 sent {len(answers)} messages. The candidate expects one answer.")
    [answer] = answers
    story.say(f"member 1 says {'no' if answer.reject else 'yes'}")
    story.require(answer.to == sender, f"The answer went to member {answer.to}, who did not ask.")
    story.require(answer.type == response_type, f"A {kind.name} was answered with a {answer.type.name}.")
    if answer.reject:
        story.require(answer.term == raft.term, f"The no names term {answer.term}, but member 1 is in {raft.term}.")
    else:
        story.require(answer.term == term, f"The yes names term {answer.term}, so it does not count for term {term}.")
    return not answer.reject


@case("A member has one vote in each term.")
def one_vote(story: Story) -> None:
    story.scene("member 1 is in term 4, and all logs are empty")
    raft = member(term=4)
    story.require(ask(story, raft, 2, 5), "Nothing speaks against member 2, yet it got no vote.")
    story.require(not ask(story, raft, 3, 5), "Members 2 and 3 each have two votes of three: term 5 has two leaders.")
    story.require(raft.hard_state().vote == 2, "The vote is not in the state that goes to disk: a restart forgets it.")
    story.say("the network loses the answer to member 2")
    story.require(ask(story, raft, 2, 5), "The vote of member 1 is spent on member 2, who can never collect it.")
    story.require(ask(story, raft, 3, 6), "Member 1 has not voted in term 6, yet member 3 got no vote.")


@case("Only a candidate that cannot lack a committed entry gets a vote.")
def logs(story: Story) -> None:
    own = (1, 1, 3)
    rivals = {own: True, (1, 1, 3, 3): True, (1, 1): False, (1, 1, 2, 2, 2): False, (1, 4): True}
    pairs = [*((own, log, wanted) for log, wanted in rivals.items()), ((1, 3, 3), (1, 3), False)]
    for pre in (False, True):
        for ours, theirs, wanted in pairs:
            story.scene(f"member 1 is in term 4, and its log has the terms {list(ours)}")
            granted = ask(story, member(ours, term=4), 2, 5, theirs, pre=pre)
            story.require(granted or not wanted, "Member 2 lacks nothing that can be committed, yet it was refused.")
            story.require(wanted or not granted, "Entry 3 of member 1 may be committed, and member 2 would erase it.")


@case("A pre-vote binds nobody.")
def pre_vote(story: Story) -> None:
    story.scene("member 1 is in term 4, and all logs are empty")
    raft = member(term=4)
    for sender in (2, 3):
        story.require(ask(story, raft, sender, 5, pre=True), "Member 1 has no vote in term 5 yet, but it said no.")
        story.require((raft.term, raft.vote) == (4, 0), "A mere question changed the term or the vote of member 1.")
    story.require(ask(story, raft, 3, 5), "Member 1 had promised nothing, yet member 3 got no vote.")
    story.say("member 3 crashes before it wins")
    story.require(ask(story, raft, 2, 6, pre=True), "A vote in term 5 blocks term 6, so nobody will ever be elected.")


@case("Only a vote that is granted restarts the election timer.")
def timer(story: Story) -> None:
    for log, pre in (((1, 2), False), ((1,), False), ((1, 2), True)):
        story.scene("member 1 is in term 4, its log has the terms [1, 2], and it has waited 7 ticks for a leader")
        raft = member((1, 2), term=4)
        raft.election_elapsed = 7
        if ask(story, raft, 2, 5 if pre else 4, log, pre=pre) and not pre:
            story.require(raft.election_elapsed == 0, "Member 1 is about to campaign against its own candidate.")
        else:
            story.require(raft.election_elapsed == 7, "Its timer moved. Such requests could keep it from campaigning.")


def campaign(story: Story, size: int, role: Role, learners: tuple[int, ...] = ()) -> Raft:
    """Return member 1 as a candidate for term 5, or a pre-candidate, that has no answers yet."""
    story.scene(f"the voters are {list(range(1, size + 1))}, and member 1 is {ROLES[role]} for term 5")
    raft = member(term=4, size=size, learners=learners)
    if role == Role.CANDIDATE:
        raft.transfer_campaign()
    else:
        raft.step(Message(MessageType.HUP))
    raft.promises.clear()
    return raft


def answer(story: Story, raft: Raft, sender: int, yes: bool, then: Role) -> None:
    """Deliver an answer, and require the role ``then``."""
    before = raft.role
    kind = MessageType.PRE_VOTE_RESPONSE if before == Role.PRE_CANDIDATE else MessageType.VOTE_RESPONSE
    story.say(f"member {sender} says {'yes' if yes else 'no'}")
    raft.step(Message(kind, to=1, sender=sender, term=5 if yes else raft.term, reject=not yes))
    if raft.role != then and raft.role == before:
        story.fail(f"This round is decided, but member 1 is still {ROLES[before]}.")
    story.require(raft.role == then, f"Member 1 became {ROLES[raft.role]}, which these answers do not justify.")


@case("A majority elects a leader, and nothing less does.")
def majority(story: Story) -> None:
    for size in (3, 1, 5, 4, 2):
        raft = campaign(story, size, Role.CANDIDATE)
        for sender in range(1, size // 2 + 2):
            answer(story, raft, sender, True, Role.LEADER if 2 * sender > size else Role.CANDIDATE)
    raft = campaign(story, 5, Role.CANDIDATE, learners=(6,))
    answer(story, raft, 1, True, Role.CANDIDATE)
    answer(story, raft, 2, True, Role.CANDIDATE)
    story.say("the network delivers that answer twice")
    answer(story, raft, 2, True, Role.CANDIDATE)
    answer(story, raft, 6, True, Role.CANDIDATE)
    answer(story, raft, 3, False, Role.CANDIDATE)
    answer(story, raft, 4, False, Role.CANDIDATE)
    answer(story, raft, 5, True, Role.LEADER)


@case("A pre-vote that is won starts the election, and a lost round ends the campaign.")
def rounds(story: Story) -> None:
    raft = campaign(story, 3, Role.PRE_CANDIDATE)
    answer(story, raft, 1, True, Role.PRE_CANDIDATE)
    answer(story, raft, 3, True, Role.CANDIDATE)
    asked = sorted({m.to for m in raft.promises if m.type == MessageType.VOTE and m.term == 5})
    story.require(asked == [2, 3], f"Member 1 is a candidate, but its requests for votes in term 5 went to {asked}.")
    for size, role in ((3, Role.CANDIDATE), (4, Role.CANDIDATE), (3, Role.PRE_CANDIDATE)):
        raft = campaign(story, size, role)
        before = raft.hard_state()
        answer(story, raft, 1, True, role)
        answer(story, raft, 2, False, role)
        answer(story, raft, 3, False, Role.FOLLOWER)
        story.require(raft.hard_state() == before, "Losing changed the term or the vote of member 1.")


@case("30 simulated clusters stay safe through crashes and partitions, and recover.", seeds=30)
def simulation(story: Story) -> None:
    simulate(story)
