"""Sends the requests and summarises each response in one line: status, media type, reason, message, causes and object
changes.
"""

import contextlib
import http.client
import json
import ssl
import tempfile
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

import yaml

from tests.apiserver.harness import TOKEN, ApiServer, Pki, Store
from tests.apiserver.upstream.facts import bare, differences, mask, of_status
from tests.apiserver.upstream.questions import JSON, Question, changed
from tests.waiting import TimedOut, eventually

_SECONDS = 30.0
_START_SECONDS = 120.0
#: No controller runs to create the service accounts that pods need, and unauthorized users must be rejected.
FLAGS = (
    "--disable-admission-plugins=ServiceAccount", "--authorization-mode=RBAC", "--service-cluster-ip-range=10.96.0.0/16",
)  # fmt: skip
#: Kinds whose status the server itself writes shortly after a client's write.
_OTHERS_WRITE = ("customresourcedefinitions", "apiservices", "flowschemas", "validatingadmissionpolicies")


class Server:
    """A persistent connection to the server under test, which remembers the last response for each object."""

    def __init__(self, url: str, token: str, ca: str | None = None) -> None:
        self._address, self._token = urlsplit(url), token
        self._context = ssl.create_default_context(cafile=ca) if ca else ssl._create_unverified_context()
        self._connection: http.client.HTTPSConnection | None = None
        self._known: dict[str, Any] = {}
        self._usual: dict[str, list[str]] = {}
        """The fields that the server adds to the first object of a kind; for later objects only other additions are
        reported.
        """

    def ask(self, question: Question) -> str:
        answers: list[str] = []

        def is_answered() -> bool:
            if answers:
                self._usual.pop(question.path.partition("?")[0], None)
            answers.append(self._ask_once(question))
            return question.until is None or answers[-1].startswith(str(question.until))

        with contextlib.suppress(TimedOut):  # the caller shows the difference
            eventually(is_answered, question.path, _SECONDS, interval=0.05)
        return answers[-1]

    def _ask_once(self, question: Question) -> str:
        at = question.path.partition("?")[0].removesuffix("/status")
        body = question.body
        if question.change is not None:
            if question.about in _OTHERS_WRITE:
                self._known[at] = json.loads(
                    self._exchange("GET", at, None, {"Authorization": f"Bearer {self._token}"})[2]
                )
            body = changed(self._known.get(at, {}), question.change)
        path, sent = question.path, body if isinstance(body, str) else None if body is None else json.dumps(body)
        headers = {"Authorization": f"Bearer {self._token}", "User-Agent": "asker", "Accept": JSON}
        if sent is not None:
            headers["Content-Type"] = JSON
        headers |= question.headers
        try:
            status, got, raw = self._exchange(question.method, path, sent, {k: v for k, v in headers.items() if v})
        except ConnectionError:
            return "no answer, and the connection is closed"
        text = raw.decode(errors="replace")
        return self._facts(question, at, body, status, got, text)

    def _exchange(self, method: str, path: str, body: str | None, headers: dict[str, str]) -> tuple[int, Any, bytes]:
        for attempt in (1, 2):
            connection = self._connection or http.client.HTTPSConnection(
                self._address.hostname or "", self._address.port, context=self._context, timeout=_SECONDS
            )
            self._connection = connection
            try:
                connection.request(method, path, None if body is None else body.encode(), headers)
                response = connection.getresponse()
                return response.status, response.headers, response.read()
            except ConnectionError:
                connection.close()  # a server may close a connection after an error or when it is idle
                self._connection = None
                if attempt == 2:
                    raise
        raise AssertionError

    def _facts(self, question: Question, at: str, sent: Any, status: int, headers: Any, text: str) -> str:
        media = (headers.get("Content-Type") or "").replace("; charset=utf-8", "")
        facts = [str(status)] + ([media or "no type"] if media != JSON else [])
        warnings = [w.partition(" ")[2].partition(" ")[2] for w in headers.get_all("Warning") or []]
        # Warnings that only our server sends.
        facts += [f"warning: {w}" for w in warnings if "in this cluster" not in w]
        if "Allow" in headers:
            facts.append(f"allow: {headers['Allow']}")
        try:
            body = (
                json.loads(json.dumps(yaml.safe_load(text), default=str))
                if media == "application/yaml"
                else json.loads(text)
            )
        except ValueError, yaml.YAMLError:
            return mask(" | ".join([*facts, text[:200]]))
        if not isinstance(body, dict):
            return mask(" | ".join([*facts, json.dumps(body)[:200]]))
        if text.startswith("{\n") and "pretty=" in question.path:
            facts.append("indented")
        if body.get("kind") == "Status":
            return mask(" | ".join([*facts, *of_status(body)]))
        return mask(" | ".join([*facts, *self._of_object(question, at, sent, body)]))

    def _of_object(self, question: Question, at: str, sent: Any, body: Any) -> Iterator[str]:
        kind = body.get("kind", "no kind")
        yield kind
        if kind == "Table":
            yield ", ".join(f"{c['name']}{'*' if c['priority'] else ''}" for c in body["columnDefinitions"] or ())
            yield json.dumps([[*row["cells"][:1], sorted(row.get("object") or {})] for row in body.get("rows") or ()])
            return
        if "items" in body or kind.endswith("List"):
            yield f"{sorted(set(body) - {'kind', 'items'})} {sorted(body.get('metadata') or {})}"
            return
        collection = at
        if question.method == "POST":  # reported as the difference from the request body
            at = f"{at}/{(body.get('metadata') or {}).get('name')}"
            before = sent if isinstance(sent, dict) else _parsed(sent)
        else:
            before = self._known.get(at, {})
        name = f'"{(body.get("metadata") or {}).get("name")}"'
        if any(f"/{plural}" in collection for plural in _OTHERS_WRITE):
            before, body = ({k: v for k, v in o.items() if k != "status"} for o in (before, body))
        found = [mask(f).replace(name, '"<name>"') for f in differences(bare(before), bare(body))]
        if question.method == "POST":
            usual = self._usual.setdefault(collection, found)
            if usual is not found:
                found = [f for f in found if f not in usual] + [f"not {u}" for u in usual if u not in found]
        yield from found
        if (
            "dryRun" not in question.path
            and question.method != "DELETE"
            and "as=" not in question.headers.get("Accept", "")
        ):
            self._known[at] = body


def _parsed(text: Any) -> Any:
    try:
        value = yaml.safe_load(text)
    except yaml.YAMLError:
        return {}
    return value if isinstance(value, dict) else {}


def ask(
    questions: Iterable[Question],
    server_type: type[ApiServer] = ApiServer,
    store_kind: str = "etcd_raft",
) -> list[tuple[Question, str]]:
    """Start a server on an empty store and return each request with its response."""
    with tempfile.TemporaryDirectory(prefix="mk8s-asked-") as name:
        folder = Path(name)
        store = Store(folder / "store", store_kind)
        server = server_type(folder, store, Pki(folder / "pki"), *FLAGS)
        server.start_seconds = _START_SECONDS
        try:
            store.start()
            server.start()
            asked = Server(server.url, TOKEN, str(server.pki.ca))
            return [(question, asked.ask(question)) for question in questions]
        finally:
            server.stop()
            store.stop()
