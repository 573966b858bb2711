"""Pure functions that compute the files of configMap, secret, downwardAPI and projected volumes."""

import base64
import functools
from collections.abc import Callable, Collection, Mapping

from minik8s.apimachinery import v1
from minik8s.apimachinery.meta import Object, ReadOnlyObject
from minik8s.kubelet.container import spec
from minik8s.kubelet.container.environment import field_value, resource_value
from minik8s.kubelet.container.security import common_user, fs_group
from minik8s.kubelet.volumes.atomic import File

type Lookup = Callable[[str, str], Object | None]  # (kind, name) in the pod's namespace
type Token = Callable[[ReadOnlyObject], str]  # a serviceAccountToken source -> a token

DEFAULT_MODE = 0o644
#: A volume's size limit in bytes: a pod could project one 1 MB Secret key ten thousand times.
_MAX_BYTES = 64 * 1024 * 1024


class VolumeError(Exception):
    """The volume cannot be set up yet. The message goes into a FailedMount event."""


class AttachLimitError(VolumeError):
    """The node has no room to attach the volume, so the pod must fail."""


class SizeBudget:
    """Limits the total size of a volume's files."""

    def __init__(self) -> None:
        self._remaining = _MAX_BYTES

    def take(self, data: bytes) -> bytes:
        """Charge ``data`` to the budget and return it. Raises VolumeError when the budget is exceeded."""
        self._remaining -= len(data) + 1
        if self._remaining < 0:
            raise VolumeError(f"the volume would hold more than {_MAX_BYTES >> 20} MiB")
        return data


def config_map(obj: Object | None, source: ReadOnlyObject, name: str, default_mode: int) -> dict[str, File]:
    """Return the files of the ConfigMap ``obj``. If it is None, raise VolumeError unless ``source`` is optional."""
    if obj is None:
        if source.get("optional"):
            return {}
        raise VolumeError(f'configmap "{name}" not found')
    texts = obj.get("data") or {}
    binary = obj.get("binaryData") or {}

    def read(key: str) -> bytes:
        return base64.b64decode(binary[key]) if key in binary else texts[key].encode()

    return _select_keys({**texts, **binary}, read, source, default_mode, "configmap references non-existent config key")


def secret(obj: Object | None, source: ReadOnlyObject, name: str, default_mode: int) -> dict[str, File]:
    """Return the files of the Secret ``obj``. If it is None, raise VolumeError unless ``source`` is optional."""
    if obj is None:
        if source.get("optional"):
            return {}
        raise VolumeError(f'secret "{name}" not found')
    data = obj.get("data") or {}
    missing_key = "references non-existent secret key"
    return _select_keys(data, lambda key: base64.b64decode(data[key]), source, default_mode, missing_key)


def _select_keys(
    keys: Collection[str], read: Callable[[str], bytes], source: ReadOnlyObject, default_mode: int, missing_key: str
) -> dict[str, File]:
    """Return the files for the keys in the source's ``items``, or for all keys. Only those are decoded.

    ``missing_key`` is the start of the error for an item whose key does not exist.
    """
    items = source.get("items")
    budget = SizeBudget()
    if not items:
        return {key: File(budget.take(read(key)), default_mode) for key in keys}
    files = {}
    for item in items:
        if item["key"] not in keys:
            if source.get("optional"):
                continue
            raise VolumeError(f"{missing_key}: {item['key']}")
        files[item["path"]] = File(budget.take(read(item["key"])), _mode(item, default_mode))
    return files


def _mode(item: ReadOnlyObject, default: int) -> int:
    mode = item.get("mode")
    return default if mode is None else mode


def downward_api(
    pod: v1.Pod, source: ReadOnlyObject, default_mode: int, allocatable: dict[str, str]
) -> dict[str, File]:
    """Return the files of a downward API source: the pod's fields and its containers' resources."""
    status = pod.get("status") or {}
    ips = [entry["ip"] for entry in status.get("podIPs") or []]
    hosts = [entry["ip"] for entry in status.get("hostIPs") or []]

    @functools.cache
    def field(path: str) -> str:
        return field_value(pod, path, ips, hosts)

    files = {}
    budget = SizeBudget()
    for item in source.get("items") or []:
        if item.get("fieldRef"):
            text = field(item["fieldRef"]["fieldPath"])
        else:
            reference = item["resourceFieldRef"]
            container = spec.container_named(pod, reference.get("containerName", ""))
            if container is None:
                raise VolumeError(f"no container named {reference.get('containerName')!r}")
            text = resource_value(pod, container, reference, allocatable)
        files[item["path"]] = File(budget.take(text.encode()), _mode(item, default_mode))
    return files


def projected(
    pod: v1.Pod,
    volume: ReadOnlyObject,
    lookup: Lookup,
    token: Token,
    allocatable: dict[str, str],
    certificates: Mapping[int, dict[str, bytes]] | None = None,
) -> dict[str, File]:
    """Return a projected volume's files.

    ``certificates`` maps the index of each ``clusterTrustBundle`` and ``podCertificate`` source to its contents by
    path.
    """
    default_mode = volume.get("defaultMode", DEFAULT_MODE)
    files: dict[str, File] = {}
    budget = SizeBudget()
    errors = []
    for index, source in enumerate(volume.get("sources") or []):
        if certificates and index in certificates:
            source_files = {path: _credential(pod, data, default_mode) for path, data in certificates[index].items()}
        else:
            try:
                source_files = _projection(pod, source, lookup, token, allocatable, default_mode)
            except VolumeError as error:
                errors.append(str(error))
                continue
        for file in source_files.values():
            budget.take(file.data)
        files.update(source_files)
    if distinct := list(dict.fromkeys(errors)):
        raise VolumeError(distinct[0] if len(distinct) == 1 else f"[{', '.join(distinct)}]")
    return files


def _projection(
    pod: v1.Pod, source: ReadOnlyObject, lookup: Lookup, token: Token, allocatable: dict[str, str], default_mode: int
) -> dict[str, File]:
    if source.get("configMap") is not None:
        projection = source["configMap"]
        return config_map(lookup("ConfigMap", projection["name"]), projection, projection["name"], default_mode)
    if source.get("secret") is not None:
        projection = source["secret"]
        return secret(lookup("Secret", projection["name"]), projection, projection["name"], default_mode)
    if source.get("downwardAPI") is not None:
        return downward_api(pod, source["downwardAPI"], default_mode, allocatable)
    if source.get("serviceAccountToken") is not None:
        projection = source["serviceAccountToken"]
        return {projection["path"]: _credential(pod, token(projection).encode(), default_mode)}
    if not any(value is not None for value in source.values()):  # a template's condition has left it empty
        return {}
    raise VolumeError(f"unsupported projected volume source: {', '.join(source)}")


def _credential(pod: v1.Pod, data: bytes, default_mode: int) -> File:
    """Return a file that is restricted to the containers' user or the pod's fsGroup, if either is known."""
    user = common_user(pod)
    known = user is not None or fs_group(pod) is not None
    return File(data, 0o600 if known else default_mode, user)
