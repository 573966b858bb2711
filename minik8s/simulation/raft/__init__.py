"""A deterministic, single-threaded simulation of a Raft cluster with faulty disks and network, and an invariant
checker.

Nothing blocks or reads a clock, so a failing seed always fails again. The seed decides all faults: messages are
lost, delayed, duplicated and reordered; links break in one or both directions; members pause, or crash and lose
unsynced data (before, during or after a sync, between sending and applying, or while installing a snapshot); syncs
are slow while messages keep arriving; clocks drift and jump; members are added, promoted and removed.

After every step the invariants of the Raft paper (figure 3) are checked. ``Violation`` names the broken one; its
note has the seed and the last events.

This module runs a seed and draws its faults. Then read :mod:`.world`, :mod:`.member` and :mod:`.checker`.
"""

import random
from collections.abc import Callable

from minik8s.etcd_raft.raft.messages import ProposalDropped
from minik8s.simulation.raft.member import Crashed, Disk, Process, StateMachine, Violation
from minik8s.simulation.raft.world import World

__all__ = ["Crashed", "Disk", "Process", "StateMachine", "Violation", "World", "inject_event", "run"]


def inject_event(world: World) -> None:
    """Randomly inject a client request, a fault or nothing."""
    roll = world.random.random()
    random_ = world.random
    if roll < 0.15:
        world.propose()
    elif roll < 0.20:
        world.read()
    elif roll < 0.206:
        world.change_membership()
    elif roll < 0.210 and world.alive():
        random_.choice(world.alive()).compact()
    if world.calm:
        return
    ids = sorted(world.processes)
    if roll > 0.997:
        world.blocked = {(a, b) for a in ids for b in ids if a != b and world.chance(0.3)}
        world.note(f"links broken: {sorted(world.blocked)}")
    elif roll > 0.994:
        side = {id for id in ids if world.chance(0.5)}
        world.blocked = {(a, b) for a in ids for b in ids if (a in side) != (b in side)}
        world.note(f"partition: {sorted(side)}")
    elif roll > 0.988:
        world.blocked = set()
        world.note("all links work")
    elif roll > 0.985 and world.alive():
        victim = random_.choice(world.alive())
        victim.crash()
        world.note(f"member {victim.id} is killed")
    elif roll > 0.975:
        for process in world.processes.values():
            if process.node is None and world.chance(0.7):
                process.start()
                world.note(f"member {process.id} starts")
    elif roll > 0.972 and world.alive():
        victim = random_.choice(world.alive())
        victim.paused_until = world.now + random_.randint(5, 120)
        world.note(f"member {victim.id} stands still until {victim.paused_until}")
    elif roll > 0.970:
        random_.choice(list(world.processes.values())).speed = random_.choice([0.3, 1.0, 3.0])
    elif roll > 0.968 and world.alive():
        victim = random_.choice(world.alive())
        leap = random_.randint(2, 40)
        world.note(f"the clock of member {victim.id} jumps by {leap} ticks")
        for _ in range(leap):
            if victim.node is not None:
                victim.node.tick()
        victim.work()
    elif roll > 0.965 and len(ids) > 1:
        a, b = random_.sample(ids, 2)
        process = world.processes[a]
        if process.node is not None:
            process.node.report_unreachable(b)


def run(seed: int, steps: int = 600, trace: Callable[[str], None] | None = None) -> World:
    """Run one simulation: inject faults for ``steps``, then heal the cluster and require it to recover.

    ``trace`` gets each line of the history: the faults, votes, elections and commits.
    """
    chooser = random.Random(seed)
    world = World(seed, size=chooser.choice([1, 2, 3, 3, 3, 4, 5]), trace=trace)
    world.note(f"the members are {sorted(world.processes)}")
    world.crashing = True
    for _ in range(steps):
        world.step()
        inject_event(world)
    world.heal()
    world.note("all faults end")
    _require_recovery(world)
    return world


def _require_recovery(world: World) -> None:
    """Check that after healing a leader is elected, a write commits and all members converge."""
    goal: int | None = None
    for step in range(6000):
        world.step()
        if step % 500 == 499:
            goal = None  # the leader may have been deposed before replicating the write: retry
        leader = world.leader()
        if leader is None or leader.node is None:
            continue
        raft = leader.node.raft
        if goal is None and raft.committed_in_term():
            try:
                leader.node.propose(b"healed")
            except ProposalDropped:
                continue
            goal = raft.log.last_index
            leader.work()
        members = [world.processes[id] for id in raft.members()]
        if goal is not None and all(p.node is not None and p.machine.applied >= goal for p in members):
            return
    state = {
        p.id: (p.node.raft.role.name, p.node.raft.term, p.machine.applied, sorted(p.node.raft.voters))
        for p in world.alive()
        if p.node is not None
    }
    raise world.fail(f"Liveness broke: 6000 steps after healing the members stand at {state}")
