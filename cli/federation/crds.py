"""The CustomResourceDefinitions of the federation API. Field names and meanings are Karmada's."""

from minik8s.apimachinery.meta import Object
from minik8s.kubeclient.federation import API_VERSION, GROUP, NAMESPACE


def _typed(type_: str, description: str = "", **keywords: object) -> Object:
    return {"type": type_, **({"description": description} if description else {}), **keywords}


def _object(description: str, required: str = "", /, **properties: Object) -> Object:
    """Return the schema of an object. ``required`` lists property names, separated by spaces."""
    return _typed("object", description, properties=properties, **({"required": required.split()} if required else {}))


def _array(description: str, items: Object, **keywords: object) -> Object:
    return _typed("array", description, items=items, **keywords)


def _enum(description: str, values: str, **keywords: object) -> Object:
    """Return the schema of a string that is one of the space-separated ``values``."""
    return _typed("string", description, enum=values.split(), **keywords)


def _validated(schema: Object, *rules: tuple[str, str]) -> Object:
    """Return a schema with CEL validation rules, each given as ``(rule, message)``."""
    return {**schema, _VALIDATIONS: [{"rule": rule, "message": message} for rule, message in rules]}


def _unvalidated(schema: Object) -> Object:
    """Return a schema without its rules, for a binding: it must be able to hold any policy that was ever stored."""
    without_rules = {key: value for key, value in schema.items() if key != _VALIDATIONS}
    return {key: _unvalidated(value) if isinstance(value, dict) else value for key, value in without_rules.items()}


_VALIDATIONS = "x-kubernetes-validations"
_STRING = _typed("string")
_NAME = _typed("string", minLength=1)
_STRINGS = _typed("object", additionalProperties=_STRING)
_ANY = {"x-kubernetes-preserve-unknown-fields": True}
_OPERATOR = _enum("", "add remove replace")
_LABEL_SELECTOR = _object(
    "Selects by labels.",
    matchLabels=_STRINGS,
    matchExpressions=_array(
        "",
        _validated(
            _object(
                "",
                "key operator",
                key=_NAME,
                operator=_enum("", "In NotIn Exists DoesNotExist"),
                values=_array("", _STRING),
            ),
            (
                "(self.operator in ['In', 'NotIn']) == (has(self.values) && size(self.values) > 0)",
                "values must be given if the operator is In or NotIn, and only then",
            ),
        ),
    ),
)
_AFFINITY = _object(
    "Selects the members that match all of the given fields.",
    clusterNames=_array("Names of members.", _NAME),
    exclude=_array("Names of members to leave out.", _NAME),
    labelSelector=_LABEL_SELECTOR,
)
_RESOURCE_SELECTOR = _object(
    "Selects objects of one kind in the policy's namespace: by name, else by labels, else all.",
    "apiVersion kind",
    apiVersion=_typed("string", pattern="^([^/]+/)?[^/]+$"),
    kind=_typed("string", pattern="^[^/]+$"),
    name=_NAME,
    labelSelector=_LABEL_SELECTOR,
)
_WEIGHT = _object(
    "", "targetCluster weight", targetCluster=_AFFINITY, weight=_typed("integer", format="int32", minimum=1)
)
_PLACEMENT = _object(
    "Which members get the objects.",
    clusterAffinity=_AFFINITY,
    replicaScheduling=_object(
        "How replicas are spread. If absent, every selected member runs all of them.",
        replicaSchedulingType=_enum(
            "Divided shares the replicas among the ready members; Duplicated runs all of them in each.",
            "Divided Duplicated",
            default="Divided",
        ),
        replicaDivisionPreference=_enum("How replicas are divided.", "Weighted"),
        weightPreference=_object(
            "If absent, all selected members have the same weight.",
            staticWeightList=_array("A member that is not listed is used only while no listed one is ready.", _WEIGHT),
        ),
    ),
)
_PROPAGATE_DEPS = _typed(
    "boolean", "Also propagate a workload's ConfigMaps, Secrets, Services, ServiceAccount and PersistentVolumeClaims."
)
_CONFLICT_RESOLUTION = _enum(
    "What to do if a member has an object of the same name: Abort reports it, Overwrite takes it over.",
    "Abort Overwrite",
)
_STATEFUL_REPLICAS = _enum(
    "Whether replicas that mount a PersistentVolumeClaim move like others. Pinned ones stay in their member until "
    "'mk8s federation rebalance'. Movable ones start on another member's volumes: no data is copied.",
    "Pinned Movable",
)
_FAILOVER = _object(
    "What happens to the divided replicas of a member that is not ready.",
    enabled=_typed("boolean", "Start them in the other members, unless they are pinned.", default=True),
)
_CONDITIONS = _array(
    "",
    _object(
        "",
        "type status",
        type=_STRING,
        status=_enum("", "True False Unknown"),
        reason=_STRING,
        message=_STRING,
        observedGeneration=_typed("integer"),
        lastTransitionTime=_typed("string", format="date-time"),
    ),
    **{"x-kubernetes-list-type": "map", "x-kubernetes-list-map-keys": ["type"]},
)
_POLICY_STATUS = _object("Accepted is false if a selector or an overrider cannot work.", conditions=_CONDITIONS)
_MAP_OVERRIDER = _object("", "operator value", operator=_OPERATOR, value=_STRINGS)
_REFERENCE = _object("", "apiVersion kind name", apiVersion=_NAME, kind=_NAME, name=_NAME, uid=_STRING)

_CLUSTER = _object(
    "A member of the federation. Create it with 'mk8s federation join'.",
    "spec",
    spec=_object(
        "How to reach the member.",
        "id apiEndpoint secretRef",
        id=_typed("string", "The UID of the member's kube-system namespace.", minLength=1),
        apiEndpoint=_typed("string", "The URL of the member's API server.", pattern="^https://"),
        secretRef=_object(f"The Secret in {NAMESPACE} with token, caBundle and proxyURL.", "name", name=_NAME),
        tlsServerName=_typed("string", "The host name to expect in the server's certificate."),
        insecureSkipTLSVerification=_typed("boolean", "Do not verify the server's certificate."),
    ),
    status=_object(
        "",
        conditions=_CONDITIONS,
        kubernetesVersion=_STRING,
        volumeClaims=_array(
            "The claims that copies have used there, as namespace/name. A final - stands for every ordinal.", _NAME
        ),
        propagatedKinds=_array(
            "The kinds of which the member may hold copies.",
            _object("", "apiVersion kind resource", apiVersion=_NAME, kind=_NAME, resource=_NAME),
        ),
    ),
)
_PROPAGATION_POLICY = _object(
    "Selects objects in its namespace, and places them on members.",
    "spec",
    spec=_object(
        "",
        "resourceSelectors",
        resourceSelectors=_array("The objects to propagate.", _RESOURCE_SELECTOR, minItems=1),
        placement={**_PLACEMENT, "default": {}},
        propagateDeps={**_PROPAGATE_DEPS, "default": False},
        conflictResolution={**_CONFLICT_RESOLUTION, "default": "Abort"},
        statefulReplicas={**_STATEFUL_REPLICAS, "default": "Pinned"},
        failover=_FAILOVER,
        priority=_typed(
            "integer", "If several policies select an object, the highest wins.", format="int32", default=0
        ),
    ),
    status=_POLICY_STATUS,
)
#: Not a rule, because CEL cannot see a field without a type. The error is that of the closer alternative.
_VALUE_UNLESS_REMOVED = {
    "anyOf": [
        {"required": ["value"], "properties": {"operator": {"enum": ["add", "replace"]}, "path": {"minLength": 1}}},
        {"properties": {"operator": {"enum": ["remove"]}}},
    ]
}
_OVERRIDERS = _object(
    "Applied in this order: image, labels, annotations, plaintext.",
    imageOverrider=_array(
        "Changes one component of every container's image. add appends to it.",
        _validated(
            _object(
                "",
                "component operator",
                component=_enum("", "Registry Repository Tag"),
                operator=_OPERATOR,
                value=_STRING,
            ),
            ("self.operator == 'remove' || (has(self.value) && self.value != '')", "add and replace need a value"),
            ("self.operator != 'remove' || self.component != 'Repository'", "an image needs its Repository"),
        ),
    ),
    labelsOverrider=_array("Changes the object's labels.", _MAP_OVERRIDER),
    annotationsOverrider=_array("Changes the object's annotations.", _MAP_OVERRIDER),
    plaintext=_array(
        "JSON patch operations.",
        _object(
            "",
            "path operator",
            path=_typed("string", "A JSON pointer, such as /data/GREETING.", pattern="^/"),
            operator=_OPERATOR,
            value=_ANY,
        )
        | _VALUE_UNLESS_REMOVED,
    ),
)
_OVERRIDE_POLICY = _object(
    "Changes the copies that some members get of objects in its namespace.",
    "spec",
    spec=_object(
        "",
        "overrideRules",
        resourceSelectors=_array("The objects to change; if absent, all.", _RESOURCE_SELECTOR),
        overrideRules=_array(
            "Applied in order.", _object("", "overriders", targetCluster=_AFFINITY, overriders=_OVERRIDERS)
        ),
    ),
    status=_POLICY_STATUS,
)
_RESOURCE_BINDING = _object(
    "Where one object is placed, and its status there. The add-on writes it.",
    "spec",
    spec=_object(
        "",
        "resource",
        resource=_REFERENCE,
        policy=_typed("string", "The PropagationPolicy that selects the object, if one does."),
        placement=_unvalidated(_PLACEMENT),
        propagateDeps=_PROPAGATE_DEPS,
        conflictResolution=_CONFLICT_RESOLUTION,
        statefulReplicas=_STATEFUL_REPLICAS,
        failover=_FAILOVER,
        replicas=_typed("integer", "The template's replicas."),
        clusters=_array(
            "The members that it is placed on.",
            _object(
                "",
                "name",
                name=_NAME,
                replicas=_typed("integer"),
                scaledFrom=_typed("integer", "The replicas before a scale-down, whose claims whenScaled may delete."),
            ),
        ),
        pinned=_object(
            "Where the replicas have their volumes.",
            "order",
            order=_array(
                "The members of all replicas that have existed, oldest first. Scaling down takes from the end.",
                _object("", "name replicas", name=_NAME, replicas=_typed("integer", minimum=0)),
            ),
            surplus=_typed("integer", "The replicas that run beyond the template's, until a rebalance.", minimum=0),
        ),
        rescheduleTriggeredAt=_typed(
            "string", "Set it to have the object placed anew, pinned or not. The add-on removes it.", format="date-time"
        ),
        admitted=_object(
            "What is charged to the hub's ResourceQuotas.",
            "pods usage scopes",
            pods=_typed("integer"),
            usage={**_STRINGS, "description": "The usage of each pod, with its claims."},
            scopes=_typed("object", "The fields of the pod that quota scopes select by.", **_ANY),
        ),
        dependencies=_array("The objects that follow this one.", _REFERENCE),
        requiredBy=_array("The bindings of the workloads that this object follows.", _NAME),
    ),
    status=_object(
        "",
        conditions=_CONDITIONS,
        readyReplicas=_typed("integer", "Summed over the reachable members."),
        summary=_typed("string", "The members, with their ready and desired replicas."),
        aggregatedStatus=_array(
            "The state in each member.",
            _object(
                "",
                "clusterName",
                clusterName=_NAME,
                applied=_typed("boolean"),
                appliedMessage=_typed("string", "Why the object could not be applied."),
                health=_enum("", "Healthy Unhealthy Unknown"),
                status=_typed("object", "The status of the member's copy.", **_ANY),
            ),
        ),
    ),
)


def _column(name: str, path: str, type_: str = "string", *, wide: bool = False) -> Object:
    return {"name": name, "type": type_, "jsonPath": path, **({"priority": 1} if wide else {})}


def _condition(type_: str, field: str = "status") -> str:
    return f'.status.conditions[?(@.type=="{type_}")].{field}'


def _definition(kind: str, plural: str, short: str, schema: Object, *columns: Object) -> Object:
    """Build the CRD of one kind, with a status subresource and these printer columns."""
    names = {"kind": kind, "plural": plural, "singular": kind.lower(), "categories": ["federation"]}
    version = {
        "name": API_VERSION.rpartition("/")[2],
        "served": True,
        "storage": True,
        "schema": {"openAPIV3Schema": schema},
        "subresources": {"status": {}},
        "additionalPrinterColumns": [*columns, _column("Age", ".metadata.creationTimestamp", "date")],
    }
    return {
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": "CustomResourceDefinition",
        "metadata": {"name": f"{plural}.{GROUP}"},
        "spec": {
            "group": GROUP,
            "scope": "Cluster" if kind == "Cluster" else "Namespaced",
            "names": names | ({"shortNames": [short]} if short else {}),
            "versions": [version],
        },
    }


_ACCEPTED = _column("Accepted", _condition("Accepted")), _column("Message", _condition("Accepted", "message"))
DEFINITIONS = (
    _definition(
        "Cluster",
        "clusters",
        "",
        _CLUSTER,
        _column("Ready", _condition("Ready")),
        _column("Version", ".status.kubernetesVersion"),
        _column("Endpoint", ".spec.apiEndpoint"),
        _column("Message", _condition("Ready", "message"), wide=True),
    ),
    _definition(
        "PropagationPolicy",
        "propagationpolicies",
        "pp",
        _PROPAGATION_POLICY,
        _column("Priority", ".spec.priority", "integer"),
        *_ACCEPTED,
    ),
    _definition("OverridePolicy", "overridepolicies", "op", _OVERRIDE_POLICY, *_ACCEPTED),
    _definition(
        "ResourceBinding",
        "resourcebindings",
        "rb",
        _RESOURCE_BINDING,
        _column("Policy", ".spec.policy"),
        _column("Scheduled", _condition("Scheduled")),
        _column("FullyApplied", _condition("FullyApplied")),
        _column("Replicas", ".spec.replicas", "integer"),
        _column("Ready", ".status.readyReplicas", "integer"),
        _column("Clusters", ".status.summary"),
        _column("Scheduling", _condition("Scheduled", "message"), wide=True),
        _column("Applying", _condition("FullyApplied", "message"), wide=True),
    ),
)
