"""One outage: the faults that a seed draws, and the guarantees that hold meanwhile on the other machines."""

import contextlib
import random
import time
from collections.abc import Iterator
from dataclasses import dataclass, field

from tests.e2e.running import eventually
from tests.outages import application
from tests.outages.observers import Observer, Visitor, Writer, administrator
from tests.outages.rack import DAY, Machine
from tests.outages.site import Site, ready_condition

POWER_CUT, PARTITION, REBOOT = _STORE_FAULTS = ("power cut", "partition", "reboot")
REPLACEMENT = "replacement"
#: The clock is wrong by a week for the outage's length, and then steps back to the right time.
CLOCK_AHEAD = "fast clock"
CLOCK_BEHIND = "slow clock"
#: A power cut, after which the clock is earlier than the creation of the machine's container.
BOOT_IN_THE_PAST = "boot in the past"
FAULTS = (*_STORE_FAULTS, REPLACEMENT, CLOCK_AHEAD, CLOCK_BEHIND, BOOT_IN_THE_PAST)
#: The longest time without an answer, in seconds.
API_LIMIT = 15
APPLICATION_LIMIT = 60
#: Some outages outlast a leader election, a node's grace period and its pods' toleration together.
LONGEST = 75


@dataclass
class Outage:
    faults: dict[Machine, str]
    seconds: float
    changes_settings: bool = False

    def __str__(self) -> str:
        faults = ", ".join(f"{fault} of {machine}" for machine, fault in self.faults.items())
        return f"{faults}{', new settings' if self.changes_settings else ''}; {self.seconds:.0f} s"


@dataclass
class Blackout:
    """All machines lose their power, and boot in this order, ``seconds`` apart. One has lost its time."""

    order: list[Machine]
    seconds: float
    in_1970: Machine

    def __str__(self) -> str:
        return f"blackout; {', '.join(map(str, self.order))} boot {self.seconds:.0f} s apart, {self.in_1970} in 1970"


@dataclass
class Result:
    """What the clients saw, in seconds, and a sentence for each guarantee that was violated."""

    api_silence: float = 0
    application_silence: float = 0
    #: From the fault to the last request for the application that failed while it lasted.
    last_failure: float = 0
    writes: int = 0
    violations: list[str] = field(default_factory=list)


def draw(site: Site, seed: int) -> Outage | Blackout:
    """Choose a blackout, or faults that leave a majority: one control plane, worker and external member at most."""
    chance = random.Random(seed)
    if chance.random() < 0.2:
        everyone = [*site.machines, *site.stores]
        return Blackout(chance.sample(everyone, len(everyone)), chance.uniform(0, 20), chance.choice(site.machines))
    faults = {}
    while not faults:
        for machines, probability in ((site.control_planes, 0.85), (site.workers, 0.35), (site.stores, 0.5)):
            if machines and chance.random() < probability:
                kinds = _STORE_FAULTS if machines is site.stores else FAULTS
                faults[chance.choice(machines)] = chance.choice(kinds)
    only_reboots = set(faults.values()) == {REBOOT}
    # A machine whose clock is from before the CA cannot restart its API server, and `up` rightly reports that.
    changes_settings = chance.random() < 0.3 and CLOCK_BEHIND not in faults.values()
    return Outage(faults, 0 if only_reboots else chance.uniform(5, LONGEST), changes_settings)


def suffer(site: Site, outage: Outage | Blackout, slowdown: float = 1) -> Result:
    """Inject the faults, repair them, and check the guarantees. ``slowdown`` stretches the limits of time."""
    if isinstance(outage, Blackout):
        return _black_out(site, outage)
    healthy = [machine for machine in site.machines if machine not in outage.faults]
    survivor = next(machine for machine in site.control_planes if machine in healthy)
    before = _fingerprints(survivor, healthy)
    credentials = administrator(survivor)
    writers = [Writer(machine, credentials) for machine in healthy]
    visitors = [Visitor(m, *route, site.rack.switch) for m in healthy for route in application.PORTS.items()]
    # What a machine acknowledges just before its power goes, or while it is cut off, must stay too.
    doomed = [Writer(machine, credentials) for machine in site.machines if machine not in healthy]
    with _running(site, [*writers, *visitors]):
        with _running(site, doomed):
            eventually(lambda: all(each.answers for each in (*writers, *visitors, *doomed)), "every client is answered")
            began = time.monotonic()
            for machine, fault in sorted(outage.faults.items(), key=lambda item: item[1] != BOOT_IN_THE_PAST):
                _inject(site, machine, fault)
            if outage.changes_settings:
                site.change_settings(survivor)
            time.sleep(max(0, began + outage.seconds - time.monotonic()))
        repairing = time.monotonic()
        for machine, fault in sorted(outage.faults.items(), key=lambda item: item[1] == REPLACEMENT):
            _repair(site, machine, fault, survivor)
        site.settle()
        repaired = time.monotonic()
        answered_again = [*writers, *visitors]
        eventually(lambda: all(each.answers[-1] > repaired for each in answered_again), "every client is answered")
    acknowledged = {name for writer in (*writers, *doomed) for name in writer.acknowledged}
    failures = [sent - began for visitor in visitors for sent in visitor.failures if sent < repairing]
    violations = [
        *_silences(writers, API_LIMIT * slowdown),
        *_silences(visitors, APPLICATION_LIMIT * slowdown),
        *_lost_writes(site, acknowledged),
        *_duplicates(site),
        *_disturbed(before, _fingerprints(survivor, healthy)),
    ]
    return Result(
        api_silence=max(map(Observer.longest_silence, writers)),
        application_silence=max(map(Observer.longest_silence, visitors)),
        last_failure=max([0, *failures]),
        writes=len(acknowledged),
        violations=violations,
    )


def _black_out(site: Site, blackout: Blackout) -> Result:
    credentials = administrator(site.control_planes[0])
    writers = [Writer(machine, credentials) for machine in site.machines]
    with _running(site, writers):
        eventually(lambda: all(writer.answers for writer in writers), "every client is answered")
        for machine in blackout.order:
            machine.power_off()
    authority = blackout.in_1970.home.pki / "ca.crt"
    before = authority.read_bytes()
    blackout.in_1970.set_clock(DAY - time.time())
    for machine in blackout.order:
        site.boot(machine)
        time.sleep(blackout.seconds)
    blackout.in_1970.set_clock(0)
    for machine in site.machines:
        output = site.booted(machine)
        assert output.endswith("exit 0\n"), f"Machines boot in any order, but {machine} says:\n{output}"
    site.settle()
    acknowledged = {name for writer in writers for name in writer.acknowledged}
    violations = [*_lost_writes(site, acknowledged), *_duplicates(site)]
    if authority.read_bytes() != before:
        violations.append(f"An implausible clock changes nothing, but {blackout.in_1970} has rewritten its CA.")
    return Result(writes=len(acknowledged), violations=violations)


def upgrade(site: Site) -> list[str]:
    """Upgrade every machine in place, and publish the ports. Return the guarantees that this violated."""
    first = site.control_planes[0]
    before = _fingerprints(first, site.machines)
    site.upgrade()
    site.control_planes[-1].mk8s("up", "--publish-services")
    site.settle()
    return list(_disturbed(before, _fingerprints(first, site.machines)))


@contextlib.contextmanager
def _running(site: Site, observers: list[Observer]) -> Iterator[None]:
    for observer in observers:
        observer.period = site.period
        observer.start()
    try:
        yield
    finally:
        for observer in observers:
            observer.stop()
        for observer in observers:
            observer.join()


def _inject(site: Site, machine: Machine, fault: str) -> None:
    if fault == PARTITION:
        machine.unplug()
        return
    if fault in (CLOCK_AHEAD, CLOCK_BEHIND):
        machine.set_clock(7 * DAY if fault == CLOCK_AHEAD else -7 * DAY)
        return
    if fault == BOOT_IN_THE_PAST:
        machine.set_clock(1800)
        for pid in application.instances(machine):
            machine.run("kill", "-KILL", pid)
            eventually(lambda pid=pid: application.instances(machine) - {pid}, "a restart", 330, interval=0.5)
    if fault == REBOOT and machine not in site.stores:
        machine.mk8s("down")
    machine.power_off()


def _repair(site: Site, machine: Machine, fault: str, survivor: Machine) -> None:
    machine.set_clock(0)
    if fault == PARTITION:
        machine.plug()
    elif fault == REPLACEMENT:
        site.replace(machine, through=survivor)
    elif not machine.pid:
        machine.power_on()
        site.resume(machine)


def _silences(observers: list[Observer], limit: float) -> Iterator[str]:
    for observer in observers:
        if (silence := observer.longest_silence()) > limit:
            yield f"A live machine answers within {limit:.0f} s, but {observer.name} was silent for {silence:.0f} s."


def _lost_writes(site: Site, acknowledged: set[str]) -> Iterator[str]:
    for machine in site.control_planes:
        stored = machine.kubectl("get", "configmaps", "--no-headers", "--chunk-size=0").split()
        if lost := acknowledged - set(stored):
            yield f"An acknowledged write stays, but {machine} lacks {len(lost)}, such as {min(lost)}."


def _duplicates(site: Site) -> Iterator[str]:
    counts = {machine: len(application.instances(machine)) for machine in site.machines}
    if max(counts.values()) > 1 or sum(counts.values()) != application.REPLICAS:
        yield f"Each of the {application.REPLICAS} containers runs once, but the machines run {counts}."


def _fingerprints(through: Machine, machines: list[Machine]) -> dict[str, tuple]:
    """Describe these machines' nodes and pods by what changes, and stays changed, after NotReady or an eviction."""
    nodes = {machine.spec.node_names[0] for machine in machines}
    found = {}
    for resource in through.get("nodes,pods")["items"]:
        metadata = resource["metadata"]
        if resource["kind"] == "Node" and metadata["name"] in nodes:
            ready = ready_condition(resource)
            found[f"node {metadata['name']}"] = (ready["status"], ready["lastTransitionTime"])
        elif resource["spec"].get("nodeName") in nodes:
            containers = [status.get("containerID") for status in resource["status"].get("containerStatuses", ())]
            found[f"pod {metadata['name']}"] = (metadata.get("deletionTimestamp"), *containers)
    return found


def _disturbed(before: dict[str, tuple], after: dict[str, tuple]) -> Iterator[str]:
    for name, state in before.items():
        if after.get(name) != state:
            yield f"A healthy node stays Ready and keeps its pods, but {name} went from {state} to {after.get(name)}."
