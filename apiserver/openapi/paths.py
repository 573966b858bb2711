"""Builds the ``paths`` section of an OpenAPI v2 or v3 document from the served API resources."""

from minik8s.apimachinery.meta import Object
from minik8s.apimachinery.resources import Resource
from minik8s.apimachinery.subresources import Subresource, subresource
from minik8s.apiserver.openapi.operations import (
    DELETE_OPTIONS,
    META,
    PARAMETERS,
    PATCH,
    PATCH_TYPES,
    STATUS,
    Operation,
    type_of,
)

type Kind = tuple[str, str, str]
_METHODS = {"create": "post", "update": "put", "patch": "patch", "delete": "delete", "get": "get"}
#: The action for each verb, on a collection and on one object.
_COLLECTION_ACTIONS = {"deletecollection": "deletecollection", "list": "list", "create": "post"}
_ITEM_ACTIONS = {"delete": "delete", "get": "get", "patch": "patch", "update": "put"}
_CONNECT_METHODS = {
    "exec": ("get", "post"),
    "attach": ("get", "post"),
    "portforward": ("get", "post"),
    "proxy": ("delete", "get", "head", "options", "patch", "post", "put"),
}


class Definitions:
    """Looks up the name of an OpenAPI definition by group, version and kind."""

    def __init__(self, definitions: dict[str, Object]) -> None:
        self.all = definitions
        self._by_kind: dict[Kind, str] = {}
        for name, schema in definitions.items():
            for kind in schema.get("x-kubernetes-group-version-kind", ()):
                self._by_kind.setdefault((kind["group"], kind["version"], kind["kind"]), name)

    def name(self, kind: Kind) -> str:
        return self._by_kind.get(kind, STATUS)


class Paths:
    """Accumulates the OpenAPI paths of resources; ``used`` collects the names of the definitions that they refer to."""

    def __init__(self, definitions: Definitions, descriptions: dict[str, dict[str, str]], *, v3: bool) -> None:
        self._definitions = definitions
        self._descriptions = descriptions
        self._v3 = v3
        self._prefix = "#/components/schemas/" if v3 else "#/definitions/"
        self._patches: tuple[str, ...] = PATCH_TYPES
        self.used: set[str] = {STATUS}
        self.paths: dict[str, Object] = {}

    # --- resources ---

    def add(self, resource: Resource) -> None:
        """Add the paths of a resource's collection, its objects and their subresources."""
        # Custom kinds do not support strategic merge patches, and kubectl checks this list before sending one.
        self._patches = PATCH_TYPES if resource.definition is None else PATCH_TYPES[:3]
        namespace = "/namespaces/{namespace}" if resource.namespaced else ""
        collection = f"{resource.api_root}{namespace}/{resource.plural}"
        item = f"{collection}/{{name}}"
        self._add_path(collection, resource, self._operations(resource, _COLLECTION_ACTIONS))
        self._add_path(item, resource, self._operations(resource, _ITEM_ACTIONS), named=True)

        if "list" in resource.verbs and resource.namespaced:
            list_all = self._resource_operation("list", resource)._replace(subject=f"{resource.kind}ForAllNamespaces")
            self._add_path(f"{resource.api_root}/{resource.plural}", None, {"get": list_all})
        for name in resource.subresources:
            entry = subresource(resource, name)
            assert entry is not None, "the row itself names the subresource"
            self._add_subresource(resource, entry, f"{item}/{name}")

    def _operations(self, resource: Resource, actions: dict[str, str]) -> dict[str, Operation]:
        """Return the operations for those of ``actions`` whose verb the resource has, by HTTP method."""
        supported = (action for verb, action in actions.items() if verb in resource.verbs)
        return {_method(action): self._resource_operation(action, resource) for action in supported}

    def _resource_operation(self, action: str, resource: Resource) -> Operation:
        kind = (resource.group, resource.version, resource.kind)
        definition = self._definitions.name(kind)
        bodies = {
            "post": definition,
            "put": definition,
            "patch": PATCH,
            "delete": DELETE_OPTIONS,
            "deletecollection": DELETE_OPTIONS,
        }
        returns_deleted = resource.definition is None and resource.plural in _DELETE_RETURNS_OBJECT
        if action == "list":
            response = self._definitions.name((resource.group, resource.version, resource.list_kind))
        elif action == "deletecollection" or (action == "delete" and not returns_deleted):
            response = STATUS
        else:
            response = definition
        return Operation(
            action,
            kind,
            subject=f"Namespaced{resource.kind}" if resource.namespaced else resource.kind,
            noun=resource.kind,
            path_group=resource.group,
            path_version=resource.version,
            body=bodies.get(action),
            answer=response,
        )

    def _add_subresource(self, resource: Resource, sub: Subresource, path: str) -> None:
        kind = (sub.group, sub.version, sub.kind) if sub.version else (resource.group, resource.version, sub.kind)
        parent = self._resource_operation("get", resource)
        base = parent._replace(kind=kind, subject=parent.subject + sub.name.title(), part=sub.name, answer="")

        operations: dict[str, Operation] = {}
        if sub.name in _CONNECT_METHODS:
            for method in _CONNECT_METHODS[sub.name]:
                operations[method] = base._replace(action="connect", method=method)
        elif sub.name == "log":
            operations["get"] = base
        else:
            definition = self._definitions.name(kind)
            for verb in sorted(sub.verbs):
                method = _METHODS[verb]
                body = {"create": definition, "update": definition, "patch": PATCH}.get(verb)
                operations[method] = base._replace(action=method, body=body, answer=definition)
        self._add_path(path, resource, operations, named=True)

        if sub.name == "proxy":
            subject = f"{base.subject}WithPath"
            with_path = {method: operation._replace(subject=subject) for method, operation in operations.items()}
            self._add_path(path + "/{path}", resource, with_path, named=True)

    # --- non-resource paths ---

    def add_plain(self, path: str, operation_id: str, description: str, tag: str, answer: str) -> None:
        """Add the GET operation of a non-resource path, such as a discovery document."""
        if answer:
            self.used.add(answer)
        operation: Object = {"description": description, "operationId": operation_id, "tags": [tag]}
        operation["responses"] = {
            "200": self._response("OK", answer or None),
            "401": {"description": "Unauthorized"},
        }
        if not self._v3:
            operation |= {"consumes": ["application/json"], "produces": ["application/json"], "schemes": ["https"]}
        self.paths[path] = {"get": operation}

    def add_resource_list(self, api_root: str) -> None:
        """Add the discovery path of a group-version, such as ``/apis/apps/v1/``."""
        group, _, version = api_root.strip("/").partition("/")[2].rpartition("/")
        operation = Operation("get", ("", "", ""), "APIResources", "", group, version)
        operation_id = "get" + operation.id.removeprefix("read")
        self.add_plain(f"{api_root}/", operation_id, "get available resources", operation.tag, META + "APIResourceList")

    # --- writing ---

    def _add_path(
        self, path: str, resource: Resource | None, operations: dict[str, Operation], *, named: bool = False
    ) -> None:
        """Add a path item. ``operations`` are keyed by HTTP method; ``named`` says that the path has ``{name}``."""
        if not operations:
            return
        parameters: list[Object] = []
        if named and resource is not None:
            _, _, operation_kind = next(iter(operations.values())).kind
            noun = operation_kind if _has_own_kind(path) else resource.kind
            parameters.append(self._parameter("name", "path", f"name of the {noun}"))
        if resource is not None and resource.namespaced:
            parameters.append(self._parameter("namespace", "path", self._descriptions["path"]["namespace"]))
        if path.endswith("{path}"):
            parameters.append(self._parameter("path", "path", "path to the resource"))
        if all(operation.action != "connect" for operation in operations.values()):
            parameters.append(self._parameter("pretty", "query", self._descriptions["path"]["pretty"]))

        rendered = {method: self._operation(operation) for method, operation in operations.items()}
        parameters += _extract_shared_parameters(list(rendered.values()))
        self.paths[path] = {**rendered, "parameters": parameters}

    def _parameter(self, name: str, location: str, description: str) -> Object:
        parameter: Object = {"name": name, "in": location}
        if description:
            parameter["description"] = description
        if location == "path":
            parameter["required"] = True
        kind = type_of(name)
        if self._v3:
            parameter["schema"] = {"type": kind, "uniqueItems": True}
        else:
            parameter |= {"type": kind, "uniqueItems": True}
        return parameter

    def _operation(self, operation: Operation) -> Object:
        parameter_set = operation.part if operation.part in PARAMETERS else operation.action
        texts = self._descriptions.get(parameter_set, {})
        group, version, kind = operation.kind
        rendered: Object = {
            "description": operation.description,
            "operationId": operation.id,
            "parameters": [
                self._parameter(name, "query", texts.get(name, "")) for name in PARAMETERS.get(parameter_set, ())
            ],
            "responses": {
                code: {"description": text} if code == "401" else self._response(text, operation.answer)
                for code, text in operation.responses().items()
            },
            "tags": [operation.tag],
            "x-kubernetes-action": operation.action,
            "x-kubernetes-group-version-kind": {"group": group, "version": version, "kind": kind},
        }
        if operation.answer:
            self.used.add(operation.answer)
        if not self._v3:
            produced = "application/json" if operation.answer else "*/*"
            rendered |= {"consumes": ["*/*"], "produces": [produced], "schemes": ["https"]}
        if operation.body is not None:
            self._add_body(rendered, operation)
        return rendered

    def _add_body(self, rendered: Object, operation: Operation) -> None:
        assert operation.body is not None, "the caller has checked"
        self.used.add(operation.body)
        schema = {"$ref": self._prefix + operation.body}
        types = self._patches if operation.action == "patch" else ("*/*",)
        required = operation.action in ("post", "put", "patch")
        if self._v3:
            rendered["requestBody"] = {"content": {t: {"schema": schema} for t in types}}
            if required:
                rendered["requestBody"]["required"] = True
            return
        parameter: Object = {"name": "body", "in": "body", "schema": schema}
        if required:
            parameter["required"] = True
        rendered["parameters"].append(parameter)
        rendered["consumes"] = list(types)

    def _response(self, description: str, definition: str | None) -> Object:
        """Build an OpenAPI response object whose body has the schema definition named ``definition``. If that is None
        the response has no schema; if it is empty, the body is a string.
        """
        if definition is None:
            return {"description": description}
        schema: Object = {"$ref": self._prefix + definition} if definition else {"type": "string"}
        if not self._v3:
            return {"description": description, "schema": schema}
        media = "application/json" if definition else "*/*"
        return {"description": description, "content": {media: {"schema": schema}}}


#: Resources whose DELETE returns the object itself.
_DELETE_RETURNS_OBJECT = frozenset(
    (
        "pods",
        "services",
        "persistentvolumeclaims",
        "persistentvolumes",
        "podtemplates",
        "resourcequotas",
        "serviceaccounts",
        "csidrivers",
        "csinodes",
        "storageclasses",
        "volumeattachments",
        "volumeattributesclasses",
        "deviceclasses",
        "resourceclaims",
        "resourceclaimtemplates",
        "resourceslices",
    )
)


def _method(action: str) -> str:
    return {"deletecollection": "delete", "list": "get"}.get(action, action)


def _has_own_kind(path: str) -> bool:
    """Return whether the path is that of a subresource whose kind differs from its parent's."""
    last = path.rpartition("/")[2]
    return last in ("scale", "eviction", "binding", "token", *_CONNECT_METHODS) or "/proxy" in path


def _extract_shared_parameters(operations: list[Object]) -> list[Object]:
    """Remove and return the query parameters that all operations have. Upstream lists them once, on the path."""
    shared = [
        parameter
        for parameter in operations[0]["parameters"]
        if parameter["in"] == "query" and all(parameter in operation["parameters"] for operation in operations)
    ]
    for operation in operations:
        operation["parameters"] = [parameter for parameter in operation["parameters"] if parameter not in shared]
        if not operation["parameters"]:
            del operation["parameters"]
    return shared
