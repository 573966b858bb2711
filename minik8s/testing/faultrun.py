"""What ``pytest --mk8s-faults`` does around each test: random faults, process pauses, and the report of a failure."""

import contextlib
import shlex
import threading
from random import Random

from minik8s.api import faultlog
from minik8s.kubeclient import ApiError
from minik8s.kubeclient.transport.wire import TransportError
from minik8s.testing.cluster import Cluster
from minik8s.util.errors import ClusterError

#: The ranges of seconds between pauses and of one pause. Leases and health checks outlast these.
_BETWEEN_PAUSES = (0.2, 2.0)
_PAUSE = (0.05, 0.6)


class FaultRun:
    """The faults of one test on a cluster that was started for them. Without a ``seed``, only scripted ones occur.

    ``components`` aims the random faults at the cluster's own components, and also pauses their processes.
    """

    def __init__(self, cluster: Cluster, test: str, seed: int | None, components: bool) -> None:
        self._cluster = cluster
        self._test = test
        self._seed = seed
        self._components = components
        self._pauses: list[str] = []
        self._stopped = threading.Event()
        self._pausing = threading.Thread(target=self._pause_at_random, daemon=True)
        if seed is None:
            return
        # The test's name is part of the seed, so that the test gets the same faults when it runs alone.
        cluster.faults.random(f"{seed}/{test.rpartition('/')[2][:1000]}", components=components)
        if components:
            self._pausing.start()

    def stop(self) -> None:
        """End the faults, so that the test's fixtures are torn down undisturbed."""
        self._stopped.set()
        if self._pausing.is_alive():
            self._pausing.join()
        with contextlib.suppress(ApiError, TransportError):  # the test has stopped the API server, which forgets them
            self._cluster.faults.clear()

    def count_injected(self) -> int:
        """Return how many faults have struck. An API server that is down, or was restarted, has forgotten its own."""
        try:
            return self._cluster.faults.count_injected()
        except ApiError, TransportError:
            return 0

    def report(self, path: str) -> str:
        """Describe the injected faults and how to repeat them. ``path`` names the test on pytest's command line."""
        flags = [] if self._seed is None else [f"--mk8s-faults={self._seed}"]
        flags += ["--mk8s-fault-targets=components"] if self._components else []
        command = shlex.join(["pytest", *flags, path])
        try:
            text = faultlog.describe(self._cluster.faults.log, self._seed, command)
        except (ApiError, TransportError) as error:
            text = f"the log of faults cannot be read: {error}\nTo repeat: {command}"
        return "\n".join([*self._pauses, text])

    def _pause_at_random(self) -> None:
        random = Random(f"{self._seed}/{self._test}")
        operate = self._cluster.operate
        while not self._stopped.wait(random.uniform(*_BETWEEN_PAUSES)):
            component = random.choice(operate("pausable"))
            seconds = random.uniform(*_PAUSE)
            with contextlib.suppress(ClusterError):  # it is restarting
                if operate("pause", component):
                    self._pauses.append(f"paused {component} for {seconds:.2f} s")
                    self._stopped.wait(seconds)
                    operate("resume", component)
