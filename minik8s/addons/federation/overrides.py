"""Applies OverridePolicies to the copy for one member. Pure. Upstream: Karmada's ``pkg/util/overridemanager``."""

import copy
import re
from collections.abc import Iterable, Iterator

from minik8s.addons.federation.kinds import pod_template
from minik8s.addons.federation.selection import precision
from minik8s.addons.federation.volumes import has_volumes
from minik8s.apimachinery import meta
from minik8s.apimachinery.meta import Object
from minik8s.apimachinery.patch import PatchError, json_patch
from minik8s.kubeclient.federation import selects_cluster

#: ``[registry/]repository[:tag][@digest]``, by the grammar of ``distribution/reference``.
_IMAGE = re.compile(
    r"(?:(?:[a-zA-Z0-9][a-zA-Z0-9.-]*|\[[0-9a-fA-F:]+\])(?::\d+)?/)?"
    r"[a-z0-9]+(?:(?:[._/]|__|-+)[a-z0-9]+)*"
    r"(?::\w[\w.-]{0,127})?"
    r"(?:@[a-z0-9]+:[0-9a-fA-F]+)?",
    re.ASCII,
)


class OverrideError(Exception):
    """An override does not fit the object. The message names the policy."""


def _rules(manifest: Object, policies: Iterable[Object], cluster: Object) -> Iterator[tuple[str, Object]]:
    """Yield the policy's name and the overriders of each rule for ``cluster``.

    Policies apply from the least to the most precise selector, then by name, so that the more specific one wins.
    """
    matching = []
    for policy in policies:
        selectors = policy["spec"].get("resourceSelectors")
        if (rank := precision(selectors or (), manifest)) or not selectors:
            matching.append((rank, meta.name(policy), policy["spec"]["overrideRules"]))
    for _, name, rules in sorted(matching, key=lambda entry: entry[:2]):
        for rule in rules:
            if selects_cluster(rule.get("targetCluster"), cluster):
                yield name, rule["overriders"]


def apply(manifest: Object, policies: Iterable[Object], cluster: Object) -> Object:
    """Return ``manifest`` with the overrides for ``cluster`` applied. Raises OverrideError."""
    for name, overriders in _rules(manifest, policies, cluster):
        try:
            manifest = _apply_rule(manifest, overriders)
        except (PatchError, OverrideError) as error:
            raise OverrideError(f"OverridePolicy {name}: {error}") from None
    return manifest


def with_plaintext(manifest: Object, policies: Iterable[Object], cluster: Object) -> tuple[str, ...]:
    """Return the names of the policies that patch ``manifest`` by path, and so may add a field that does not exist."""
    return tuple(sorted({name for name, rule in _rules(manifest, policies, cluster) if rule.get("plaintext")}))


def mistakes(overriders: Object) -> Iterator[str]:
    """Yield a message for each overrider that is wrong whatever the object. Earlier schemas let these be stored."""
    for overrider in overriders.get("imageOverrider", ()):
        if overrider["operator"] != "remove" and not overrider.get("value"):
            yield f"imageOverrider: {overrider['operator']} {overrider['component']} needs a value"
        elif (overrider["operator"], overrider["component"]) == ("remove", "Repository"):
            yield "imageOverrider: an image needs its Repository"
    for overrider in overriders.get("plaintext", ()):
        if overrider["operator"] != "remove" and "value" not in overrider:
            yield f"plaintext: {overrider['operator']} {overrider['path']} needs a value"
        elif overrider["path"].split("/")[1] == "status":
            yield f"plaintext: {overrider['path']} cannot be overridden, because a copy's status is the member's"


def _apply_rule(original: Object, overriders: Object) -> Object:
    """Return a copy of a manifest with one rule applied: images, then labels and annotations, then plaintext."""
    if mistake := next(mistakes(overriders), ""):
        raise OverrideError(mistake)
    manifest = copy.deepcopy(original)
    for overrider in overriders.get("imageOverrider", ()):
        for container in _containers(manifest):
            container["image"] = override_image(container["image"], overrider)
    _check_images(original, manifest, overriders)
    for field in ("labels", "annotations"):
        for overrider in overriders.get(f"{field}Overrider", ()):
            _override_map(manifest["metadata"].setdefault(field, {}), overrider)
    for overrider in overriders.get("plaintext", ()):
        operation = {"op": overrider["operator"], "path": overrider["path"], "value": overrider.get("value")}
        try:
            manifest = json_patch.apply(manifest, [copy.deepcopy(operation)])
        except PatchError as error:
            raise OverrideError(f"cannot {overrider['operator']} {overrider['path']}: {error}") from None
    _check(original, manifest)
    return manifest


def _containers(manifest: Object) -> list[Object]:
    try:
        spec = (pod_template(manifest) or {"spec": {}})["spec"]
        containers = [*spec.get("initContainers", ()), *spec.get("containers", ())]
        return [container for container in containers if isinstance(container.get("image"), str)]
    except KeyError, TypeError, AttributeError:
        raise OverrideError("an earlier override left no valid pod template") from None


def _check_images(original: Object, manifest: Object, overriders: Object) -> None:
    """Raise OverrideError if an imageOverrider made an invalid image name, which an API server would accept."""
    if not overriders.get("imageOverrider"):
        return
    for before, after in zip(_containers(original), _containers(manifest), strict=True):
        if after["image"] != before["image"] and not _IMAGE.fullmatch(after["image"]):
            raise OverrideError(
                f"imageOverrider turns {before['image']} into {after['image']!r}, an invalid image name"
            )


def _identity(obj: Object) -> tuple[object, ...]:
    return obj.get("apiVersion"), obj.get("kind"), obj["metadata"].get("name"), obj["metadata"].get("namespace")


def _check(original: Object, manifest: Object) -> None:
    """Raise OverrideError if the overrides made ``manifest`` another object, or one whose metadata we cannot extend."""
    metadata = manifest.get("metadata")
    if not isinstance(metadata, dict) or _identity(manifest) != _identity(original):
        raise OverrideError("apiVersion, kind, name and namespace cannot be overridden")
    if not all(isinstance(metadata.get(field, {}), dict) for field in ("labels", "annotations")):
        raise OverrideError("labels and annotations must remain maps")
    if isinstance(original.get("spec"), dict) and not isinstance(manifest.get("spec"), dict):
        raise OverrideError("spec must remain a map")
    try:
        has_volumes(manifest)
    except KeyError, TypeError, AttributeError:
        raise OverrideError("the pod template and its volumes must remain valid") from None


def _override_map(values: dict[str, str], overrider: Object) -> None:
    for key, value in overrider["value"].items():
        if overrider["operator"] == "remove":
            values.pop(key, None)
        elif overrider["operator"] == "add" or key in values:
            values[key] = value


def override_image(image: str, overrider: Object) -> str:
    """Change one component of ``[registry/]repository[:tag][@digest]``. ``add`` appends to the component."""
    parts = _split_image(image)
    component = overrider["component"]
    value = overrider.get("value", "")
    parts[component] = {"add": parts[component] + value, "replace": value, "remove": ""}[overrider["operator"]]

    registry, repository, tag = parts.values()
    prefix = f"{registry}/" if registry else ""
    separator = ":" if tag and not tag.startswith("@") else ""
    return prefix + repository + separator + tag


def _split_image(image: str) -> dict[str, str]:
    """Return an image's components by their names in an imageOverrider. A digest counts as part of the Tag."""
    registry, slash, name = image.partition("/")
    is_host = "." in registry or ":" in registry or registry == "localhost"
    if not (slash and is_host):
        registry = ""
        name = image
    end = min((name.index(separator) for separator in ":@" if separator in name), default=len(name))
    return {"Registry": registry, "Repository": name[:end], "Tag": name[end:].removeprefix(":")}
