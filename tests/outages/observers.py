"""Clients that use the cluster again and again, and record when it answered. They share no code with the product."""

import http.client
import itertools
import json
import ssl
import threading
import time
import uuid
from urllib.parse import urlsplit

import yaml

from tests.outages.rack import Machine
from tests.security.wires import enter

_PERIOD = 1.0


class Observer(threading.Thread):
    """Repeats :meth:`request` from the network of ``origin`` until it is stopped."""

    def __init__(self, name: str, origin: Machine) -> None:
        super().__init__(name=name, daemon=True)
        self._namespace = origin.network_namespace
        self._stopping = threading.Event()
        self.period = _PERIOD
        self.began = time.monotonic()
        self.answers: list[float] = []
        self.failures: list[float] = []

    def request(self) -> bool:
        raise NotImplementedError

    def run(self) -> None:
        enter(self._namespace)
        while not self._stopping.is_set():
            sent = time.monotonic()
            try:
                answered = self.request()
            except OSError, http.client.HTTPException:
                answered = False
            if answered:
                self.answers.append(time.monotonic())
            else:
                self.failures.append(sent)
            self._stopping.wait(sent + (self.period if answered else _PERIOD) - time.monotonic())

    def stop(self) -> None:
        self.ended = time.monotonic()
        self._stopping.set()

    def longest_silence(self) -> float:
        times = sorted([self.began, *self.answers, self.ended])
        return max(later - earlier for earlier, later in itertools.pairwise(times))


class Writer(Observer):
    """Creates ConfigMaps as the administrator, at the server that the machine's own kubeconfig names."""

    def __init__(self, machine: Machine, credentials: ssl.SSLContext) -> None:
        super().__init__(f"the API on {machine}", machine)
        [cluster] = yaml.safe_load(machine.home.kubeconfig.read_text())["clusters"]
        server = urlsplit(cluster["cluster"]["server"]).netloc
        self._connection = http.client.HTTPSConnection(server, timeout=3, context=credentials)
        self.acknowledged: list[str] = []

    def request(self) -> bool:
        name = f"written-{uuid.uuid4()}"
        body = json.dumps({"metadata": {"name": name}})
        try:
            headers = {"Content-Type": "application/json"}
            self._connection.request("POST", "/api/v1/namespaces/default/configmaps", body, headers)
            response = self._connection.getresponse()
            response.read()
        except BaseException:
            self._connection.close()
            raise
        if response.status == 201:
            self.acknowledged.append(name)
        return response.status == 201

    def run(self) -> None:
        super().run()
        self._connection.close()


class Visitor(Observer):
    """Requests the application's page at a machine's address, from elsewhere on the LAN."""

    def __init__(self, machine: Machine, route: str, port: int, origin: Machine) -> None:
        super().__init__(f"the {route} on {machine}", origin)
        self._address = (machine.address, port)

    def request(self) -> bool:
        connection = http.client.HTTPConnection(*self._address, timeout=2)
        try:
            connection.request("GET", "/")
            return connection.getresponse().read().startswith(b"web-")
        finally:
            connection.close()


def administrator(control_plane: Machine) -> ssl.SSLContext:
    pki = control_plane.home.pki
    context = ssl.create_default_context(cafile=pki / "ca.crt")
    context.load_cert_chain(pki / "admin.crt", pki / "admin.key")
    return context
