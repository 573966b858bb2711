"""The built-in builder: the steps of a build, in kustomize's order. Upstream: ``api/internal/target``."""

import os
from collections.abc import Iterator
from typing import Any

from minik8s.apimachinery.meta import Object
from minik8s.cli.kustomize import config, files, generators, ordering, patches, replacements, spec, transformers
from minik8s.cli.kustomize.errors import BuildError, within
from minik8s.cli.kustomize.references import fix_references
from minik8s.cli.kustomize.resources import Resource, check_unique
from minik8s.cli.kustomize.spec import Spec
from minik8s.cli.util.errors import CliError

_LOCAL_CONFIG = "config.kubernetes.io/local-config"


def build(folder: str) -> list[Object]:
    """Return the objects that ``kubectl kustomize`` prints for a directory. Raises CliError."""
    try:
        accumulator = _Accumulator()
        kustomization = accumulator.add_directory(files.Root(folder))
        with within(folder):
            return accumulator.finish(kustomization["sortOptions"])
    except BuildError as error:
        raise CliError(str(error)) from None
    except RecursionError:
        raise CliError(f"{folder}: objects or kustomizations are nested too deeply") from None


class _Accumulator:
    """The resources and the transformer configuration collected so far."""

    def __init__(self) -> None:
        self.resources: list[Resource] = []
        self.config = config.EMPTY

    def add_directory(self, root: files.Root, kind: str = "") -> Spec:
        """Load the kustomization in ``root``, add its resources, and apply its generators and transformers.

        Return the parsed kustomization file. If ``kind`` is given (``Kustomization`` or ``Component``), raise
        BuildError unless the file is of that kind.
        """
        name = spec.find(root)
        with within(os.path.relpath(root.path / name, root.parent.path) if root.parent else root.path / name):
            kustomization = spec.load(root, name)
            if kind and kustomization["kind"] != kind:
                field = "components" if kustomization["kind"] == "Component" else "resources"
                raise BuildError(f"expected kind '{kind}'; list a {kustomization['kind']} under '{field}'")
            for path in kustomization["resources"] + kustomization["bases"]:
                self._add_resources(root, path)
            check_unique(self.resources)
            self.config = self.config.merged(config.load(root, kustomization["configurations"]))
            self._generate(kustomization, root)
            for path in kustomization["components"]:
                self.add_directory(files.Root(path, root), "Component")
                check_unique(self.resources)
            self._transform(kustomization, root)
        return kustomization

    def _add_resources(self, root: files.Root, path: str) -> None:
        if not root.is_directory(path):
            self.resources += map(Resource, files.objects(files.documents(root.read(path), path), path))
            return
        base = _Accumulator()
        base.add_directory(files.Root(path, root), "Kustomization")
        self.resources += base.resources
        self.config = self.config.merged(base.config)

    def _generate(self, kustomization: Spec, root: files.Root) -> None:
        for kind, field in (("ConfigMap", "configMapGenerator"), ("Secret", "secretGenerator")):
            for place, entry in _entries(kustomization, field):
                with within(place):
                    generated = generators.generate(kind, entry, kustomization["generatorOptions"], root.read)
                    generators.absorb(self.resources, generated, entry["behavior"])

    def _transform(self, kustomization: Spec, root: files.Root) -> None:
        """Apply a kustomization's transformers, in kustomize's fixed order."""
        resources = self.resources
        fields = self.config.fields
        with within("patchesStrategicMerge"):
            patches.apply_strategic_merge(resources, kustomization["patchesStrategicMerge"], root)
        for place, entry in _entries(kustomization, "patches"):
            with within(place):
                patches.apply_patch(resources, entry, root)

        if kustomization["namespace"]:
            with within("namespace"):
                transformers.set_namespace(resources, kustomization["namespace"], self.config)
        if kustomization["namePrefix"]:
            transformers.add_affix(resources, fields["namePrefix"], prefix=kustomization["namePrefix"])
        if kustomization["nameSuffix"]:
            transformers.add_affix(resources, fields["nameSuffix"], suffix=kustomization["nameSuffix"])

        for place, entry in _entries(kustomization, "labels"):
            with within(place):
                transformers.add_pairs(resources, entry["pairs"], transformers.label_specs(entry, self.config))
        for field in ("commonLabels", "commonAnnotations"):
            with within(field):
                transformers.add_pairs(resources, kustomization[field], fields[field])

        for place, entry in _entries(kustomization, "patchesJson6902"):
            with within(place):
                patches.apply_json_6902(resources, entry, root)
        for place, entry in _entries(kustomization, "replicas"):
            with within(place):
                transformers.set_replicas(resources, entry, self.config)
        for place, entry in _entries(kustomization, "images", "imageTags"):
            with within(place):
                transformers.set_image(resources, entry, self.config)
        for place, entry in _entries(kustomization, "replacements"):
            with within(place):
                replacements.apply(resources, entry, root)

    def finish(self, sort_options: Spec | None) -> list[Object]:
        """Run the steps that apply only to the outermost kustomization: name hashes, name references and sorting."""
        for resource in self.resources:
            if resource.needs_hash:
                generators.add_hash(resource)
        fix_references(self.resources, self.config)
        output = [
            resource for resource in self.resources if resource.annotations.get(_LOCAL_CONFIG, "false") == "false"
        ]
        check_unique(output)
        objects = []
        for resource in ordering.ordered(output, sort_options):
            with within(resource):
                objects.append(resource.finished())
        return objects


def _entries(kustomization: Spec, *fields: str) -> Iterator[tuple[str, Any]]:
    """Yield each entry of these list fields, with its place for error messages, such as ``patches[0]``."""
    return ((f"{field}[{index}]", entry) for field in fields for index, entry in enumerate(kustomization[field]))
