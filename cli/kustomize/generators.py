"""``configMapGenerator`` and ``secretGenerator``.

Upstream: ``api/internal/generators``, ``api/kv`` and ``api/hasher``.
"""

import base64
import hashlib
import json
import posixpath
from collections.abc import Callable, Iterator

from minik8s.apimachinery.meta import Object
from minik8s.cli.kustomize import nodes
from minik8s.cli.kustomize.errors import BuildError, Unsupported
from minik8s.cli.kustomize.resources import Resource, with_id
from minik8s.cli.kustomize.spec import Spec
from minik8s.util.formats import reader

_BASE64_WIDTH = 70
#: kustomize stops reading an env file at a line of this many bytes, without an error.
_MAX_ENV_LINE = 1 << 16


def generate(kind: str, entry: Spec, common: Spec, read: Callable[[str], bytes]) -> Resource:
    """Build the ConfigMap or Secret of a generator entry. ``common`` is ``generatorOptions``."""
    if not entry["name"]:
        raise BuildError(f"a generated {kind} must have a name")
    obj: nodes.Map = {"apiVersion": nodes.string("v1"), "kind": nodes.string(kind), "metadata": {}}
    for field in ("name", "namespace"):
        if entry[field]:
            nodes.set_field(obj["metadata"], field, nodes.string(entry[field]))
    if kind == "Secret":
        obj |= {"type": nodes.string(entry["type"] or "Opaque"), "data": {}}
    seen = set()
    for key, content in _pairs(entry, read):
        if key in seen:
            raise BuildError(f"{kind} {entry['name']} repeats the key '{key}'")
        seen.add(nodes.checked_key(key))
        field, text = _encoded(kind, content)
        nodes.set_field(obj.setdefault(field, {}), key, nodes.string(text))
    options = entry["options"]
    for field in ("labels", "annotations"):
        if values := common[field] | options[field]:
            obj["metadata"][field] = nodes.from_json({nodes.checked_key(key): text for key, text in values.items()})
    if common["immutable"] or options["immutable"]:
        obj["immutable"] = nodes.plain("true")
    resource = Resource(obj)
    resource.needs_hash = not (common["disableNameSuffixHash"] or options["disableNameSuffixHash"])
    resource.mark_history()
    return resource


def _pairs(entry: Spec, read: Callable[[str], bytes]) -> Iterator[tuple[str, bytes]]:
    """Yield the keys and values of a generator entry's env files, literals and files."""
    for path in [*entry["envs"], *filter(None, [entry["env"]])]:
        data = read(path)
        if any(len(line) >= _MAX_ENV_LINE for line in data.split(b"\n")):
            raise BuildError(f"{path}: kustomize cannot read a line of 64 KiB or more from an env file; use 'files'")
        for line, name, value in reader.env_file(data, path, {}):
            if not name:
                raise BuildError(f"{path}: line {line}: the value has no name; write NAME=value")
            yield name, value.encode()
    for literal in entry["literals"]:
        key, equals, value = literal.partition("=")
        if not key or not equals:
            raise BuildError(f"invalid literal source {literal!r}, expected key=value")
        quoted = len(value) > 1 and value[0] == value[-1] and value[0] in "'\""
        yield key, (value[1:-1] if quoted else value).encode(errors="replace")
    for source in entry["files"]:
        key, equals, path = source.partition("=")
        if equals and (not key or not path or "=" in path):
            raise BuildError(f"invalid file source {source!r}, expected path or key=path")
        yield (key, read(path)) if equals else (posixpath.basename(source), read(source))


def _encoded(kind: str, content: bytes) -> tuple[str, str]:
    """Return the field (``data`` or ``binaryData``) that stores this content, and the content encoded for it."""
    if kind == "ConfigMap":
        try:
            return "data", content.decode()
        except UnicodeDecodeError:
            pass
    text = base64.b64encode(content).decode()
    if len(text) >= _BASE64_WIDTH:
        text = "".join(f"{text[start : start + _BASE64_WIDTH]}\n" for start in range(0, len(text), _BASE64_WIDTH))
    return "binaryData" if kind == "ConfigMap" else "data", text


def absorb(resources: list[Resource], new: Resource, behavior: str) -> None:
    """Add the generated object ``new`` to ``resources``, according to the generator's ``behavior``.

    With ``merge`` or ``replace``, it updates the one object that has its ID, or had it before a rename. Otherwise it
    is appended. Raises BuildError if there is no single object to update, or if an appended object's ID is taken.
    """
    existing = with_id(resources, new.id)
    if behavior not in ("merge", "replace"):
        if existing:
            raise BuildError(f"{new} exists; behavior must be merge or replace")
        resources.append(new)
        return
    if len(existing) != 1:
        raise BuildError(f"{new} {'is ambiguous' if existing else 'does not exist'}; cannot merge or replace")
    [old] = existing
    # Only names, labels, annotations and, for a merge, the data are taken over from the old object.
    nodes.set_strings(new.metadata, "labels", old.labels | new.labels)
    nodes.set_strings(new.metadata, "annotations", old.annotations | new.annotations)
    new.set_identity("name", old.id.name)
    new.set_identity("namespace", old.id.namespace)
    if behavior == "merge":
        for field in ("data", "binaryData"):
            nodes.set_strings(new.obj, field, _data(old, field) | _data(new, field))
    old.obj = new.obj
    old.needs_hash = old.needs_hash and new.needs_hash
    old.mark_history()


def _data(resource: Resource, field: str) -> dict[str, str]:
    data = resource.obj.get(field)
    if not isinstance(data, dict):
        return {}
    return {nodes.checked_key(key): nodes.text_of(value) for key, value in data.items()}


def add_hash(resource: Resource) -> None:
    """Append the hash of a generated object's content to its name."""
    kind = resource.gvk.kind
    if kind not in ("ConfigMap", "Secret"):
        raise Unsupported(f"changing the kind of a generated object ({resource})")
    content: Object = {"kind": kind, "name": ""}  # kustomize means to hash the name, but its lookup finds none
    for field in ("data", "type") if kind == "Secret" else ("data",):
        node = resource.obj.get(field, nodes.string(""))
        content[field] = node.text if isinstance(node, nodes.Scalar) else nodes.to_json(node)
    extra = "stringData" if kind == "Secret" else "binaryData"
    if isinstance(resource.obj.get(extra), dict):
        content[extra] = nodes.to_json(resource.obj[extra])
    resource.remember_id()
    resource.set_identity("name", f"{resource.id.name}-{content_hash(content)}")


def content_hash(content: Object) -> str:
    """Return ten characters of the SHA-256 of the value, serialized as Go's JSON encoder does."""
    text = json.dumps(content, separators=(",", ":"), sort_keys=True, ensure_ascii=False)
    for character in "<>&\u2028\u2029":
        text = text.replace(character, f"\\u{ord(character):04x}")
    # Vowels, and digits that look like them, are replaced so that the hash spells no words.
    return hashlib.sha256(text.encode(errors="replace")).hexdigest()[:10].translate(str.maketrans("013ae", "ghkmt"))


def digest(obj: Object, name: str = "") -> str:
    """Return the hash suffix of a generated object's name. ``kubectl create --append-hash`` also hashes ``name``."""
    content = {"kind": obj["kind"], "name": name, "data": obj.get("data") or ({} if name else "")}
    if name and obj["kind"] == "Secret":
        content["type"] = ""
    return content_hash(content | {field: obj[field] for field in ("binaryData", "type") if field in obj})
