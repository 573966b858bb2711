"""The option types of the commands in :mod:`cli.table.create`."""

from typing import Protocol

from minik8s.cli.options.shared import (
    DeleteFlags,
    Derived,
    DryRunFlags,
    FilenameFlags,
    OverrideFlags,
    PrintFlags,
    RuleFlags,
    SelectorFlags,
    SubjectFlags,
)


class CreateOptions(FilenameFlags, PrintFlags, SelectorFlags, DryRunFlags, Protocol):
    """The options of ``mk8s create``."""

    edit: bool
    field_manager: str
    raw: str
    save_config: bool
    validate: str
    windows_line_endings: bool


class CreateConfigMapOptions(PrintFlags, DryRunFlags, Protocol):
    """The options of ``mk8s create configmap``."""

    append_hash: bool
    field_manager: str
    from_env_file: list[str]
    from_file: list[str]
    from_literal: list[str]
    save_config: bool
    validate: str


class CreateDeploymentOptions(PrintFlags, DryRunFlags, Protocol):
    """The options of ``mk8s create deployment``."""

    field_manager: str
    image: list[str]
    port: int
    replicas: int
    save_config: bool
    validate: str


class CreateNamespaceOptions(PrintFlags, DryRunFlags, Protocol):
    """The options of ``mk8s create namespace``."""

    field_manager: str
    save_config: bool
    validate: str


class CreateSecretDockerRegistryOptions(PrintFlags, DryRunFlags, Protocol):
    """The options of ``mk8s create secret docker-registry``."""

    append_hash: bool
    docker_email: str
    docker_password: str
    docker_server: str
    docker_username: str
    field_manager: str
    from_file: list[str]
    save_config: bool
    validate: str


class CreateSecretGenericOptions(PrintFlags, DryRunFlags, Protocol):
    """The options of ``mk8s create secret generic``."""

    append_hash: bool
    field_manager: str
    from_env_file: list[str]
    from_file: list[str]
    from_literal: list[str]
    save_config: bool
    type: str
    validate: str


class CreateSecretTlsOptions(PrintFlags, DryRunFlags, Protocol):
    """The options of ``mk8s create secret tls``."""

    append_hash: bool
    cert: str
    field_manager: str
    key: str
    save_config: bool
    validate: str


class CreateServiceClusterIPOptions(PrintFlags, DryRunFlags, Protocol):
    """The options of ``mk8s create service clusterip``."""

    clusterip: str
    field_manager: str
    save_config: bool
    tcp: list[str]
    validate: str


class CreateServiceExternalNameOptions(PrintFlags, DryRunFlags, Protocol):
    """The options of ``mk8s create service externalname``."""

    external_name: str
    field_manager: str
    save_config: bool
    tcp: list[str]
    validate: str


class CreateServiceLoadBalancerOptions(PrintFlags, DryRunFlags, Protocol):
    """The options of ``mk8s create service loadbalancer``."""

    field_manager: str
    save_config: bool
    tcp: list[str]
    validate: str


class CreateServiceNodePortOptions(PrintFlags, DryRunFlags, Protocol):
    """The options of ``mk8s create service nodeport``."""

    field_manager: str
    node_port: int
    save_config: bool
    tcp: list[str]
    validate: str


class CreateServiceAccountOptions(PrintFlags, DryRunFlags, Protocol):
    """The options of ``mk8s create serviceaccount``."""

    field_manager: str
    save_config: bool
    validate: str


class CreateClusterRoleOptions(PrintFlags, RuleFlags, DryRunFlags, Protocol):
    """The options of ``mk8s create clusterrole``."""

    aggregation_rule: str
    field_manager: str
    non_resource_url: list[str]
    save_config: bool
    validate: str


class CreateClusterRoleBindingOptions(PrintFlags, SubjectFlags, DryRunFlags, Protocol):
    """The options of ``mk8s create clusterrolebinding``."""

    clusterrole: str
    field_manager: str
    save_config: bool
    validate: str


class CreateCronJobOptions(PrintFlags, DryRunFlags, Protocol):
    """The options of ``mk8s create cronjob``."""

    field_manager: str
    image: str
    restart: str
    save_config: bool
    schedule: str
    validate: str


class CreateIngressOptions(PrintFlags, DryRunFlags, Protocol):
    """The options of ``mk8s create ingress``."""

    annotation: list[str]
    class_: str
    default_backend: str
    field_manager: str
    rule: list[str]
    save_config: bool
    validate: str


class CreateJobOptions(PrintFlags, DryRunFlags, Protocol):
    """The options of ``mk8s create job``."""

    field_manager: str
    from_: str
    image: str
    save_config: bool
    validate: str


class CreatePodDisruptionBudgetOptions(PrintFlags, SelectorFlags, DryRunFlags, Protocol):
    """The options of ``mk8s create poddisruptionbudget``."""

    field_manager: str
    max_unavailable: str
    min_available: str
    save_config: bool
    validate: str


class CreatePriorityClassOptions(PrintFlags, DryRunFlags, Protocol):
    """The options of ``mk8s create priorityclass``."""

    description: str
    field_manager: str
    global_default: bool
    preemption_policy: str
    save_config: bool
    validate: str
    value: int


class CreateQuotaOptions(PrintFlags, DryRunFlags, Protocol):
    """The options of ``mk8s create quota``."""

    field_manager: str
    hard: str
    save_config: bool
    scopes: str
    validate: str


class CreateRoleOptions(PrintFlags, RuleFlags, DryRunFlags, Protocol):
    """The options of ``mk8s create role``."""

    field_manager: str
    save_config: bool
    validate: str


class CreateRoleBindingOptions(PrintFlags, SubjectFlags, DryRunFlags, Protocol):
    """The options of ``mk8s create rolebinding``."""

    clusterrole: str
    field_manager: str
    role: str
    save_config: bool
    validate: str


class CreateTokenOptions(PrintFlags, Protocol):
    """The options of ``mk8s create token``."""

    audience: list[str]
    bound_object_kind: str
    bound_object_name: str
    bound_object_uid: str
    duration: float


class ExposeOptions(FilenameFlags, PrintFlags, OverrideFlags, SelectorFlags, DryRunFlags, Protocol):
    """The options of ``mk8s expose``."""

    cluster_ip: str
    external_ip: str
    field_manager: str
    labels: str
    load_balancer_ip: str
    name: str
    port: str
    protocol: str
    save_config: bool
    session_affinity: str
    target_port: str
    type: str
    done: Derived[str]


class RunOptions(FilenameFlags, PrintFlags, DeleteFlags, OverrideFlags, DryRunFlags, Protocol):
    """The options of ``mk8s run``."""

    annotations: list[str]
    attach: bool
    command_: bool
    env: list[str]
    expose: bool
    field_manager: str
    image: str
    image_pull_policy: str
    labels: str
    leave_stdin_open: bool
    pod_running_timeout: float
    port: str
    privileged: bool
    quiet: bool
    restart: str
    rm: bool
    save_config: bool
    stdin: bool
    tty: bool
    container: Derived[str]
    silent: Derived[bool]


class SetEnvOptions(FilenameFlags, PrintFlags, SelectorFlags, DryRunFlags, Protocol):
    """The options of ``mk8s set env``."""

    all: bool
    containers: str
    env: list[str]
    field_manager: str
    from_: str
    keys: list[str]
    local: bool
    overwrite: bool
    prefix: str
    resolve: bool
    list: bool


class SetImageOptions(FilenameFlags, PrintFlags, SelectorFlags, DryRunFlags, Protocol):
    """The options of ``mk8s set image``."""

    all: bool
    field_manager: str
    local: bool


class SetResourcesOptions(FilenameFlags, PrintFlags, SelectorFlags, DryRunFlags, Protocol):
    """The options of ``mk8s set resources``."""

    all: bool
    containers: str
    field_manager: str
    limits: str
    local: bool
    requests: str


class SetSelectorOptions(FilenameFlags, PrintFlags, SelectorFlags, DryRunFlags, Protocol):
    """The options of ``mk8s set selector``."""

    all: bool
    field_manager: str
    local: bool
    resource_version: str


class SetServiceAccountOptions(FilenameFlags, PrintFlags, SelectorFlags, DryRunFlags, Protocol):
    """The options of ``mk8s set serviceaccount``."""

    all: bool
    field_manager: str
    local: bool


class SetSubjectOptions(FilenameFlags, PrintFlags, SubjectFlags, SelectorFlags, DryRunFlags, Protocol):
    """The options of ``mk8s set subject``."""

    all: bool
    field_manager: str
    local: bool
