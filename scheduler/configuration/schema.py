"""The supported subset of KubeSchedulerConfiguration (``kubescheduler.config.k8s.io/v1``).

Fields have upstream's names and defaults. Unknown fields are rejected, and so are values that would have no effect.
"""

from typing import Annotated, Any, Literal, Self

from pydantic import BeforeValidator, Field, FilePath, PrivateAttr, model_validator

from minik8s.scheduler.configuration.arguments import ARGUMENTS, Model, Percentage
from minik8s.util.formats.duration import parse_seconds

Seconds = Annotated[float, BeforeValidator(lambda text: parse_seconds(str(text))), Field(gt=0)]


# --- plugins


class Plugin(Model):
    """A plugin reference in a profile. A ``weight`` of 0 means the plugin's default."""

    name: str
    weight: Annotated[int, Field(ge=0)] = 0


class PluginSet(Model):
    enabled: list[Plugin] = []
    disabled: list[Plugin] = []

    def applied_to(self, plugins: dict[str, int]) -> dict[str, int]:
        """Return the plugin weights by name after applying this set's ``disabled`` and ``enabled`` lists."""
        disabled = {plugin.name for plugin in self.disabled}
        remaining = (
            {} if "*" in disabled else {name: weight for name, weight in plugins.items() if name not in disabled}
        )
        return remaining | {plugin.name: plugin.weight for plugin in self.enabled}


class Plugins(Model):
    multiPoint: PluginSet = PluginSet()
    preFilter: PluginSet = PluginSet()
    filter: PluginSet = PluginSet()
    preScore: PluginSet = PluginSet()
    score: PluginSet = PluginSet()


class PluginConfig(Model):
    name: str
    args: dict[str, Any] = {}


class Profile(Model):
    schedulerName: Annotated[str, Field(min_length=1)] = "default-scheduler"
    percentageOfNodesToScore: Percentage | None = None
    plugins: Plugins = Plugins()
    pluginConfig: list[PluginConfig] = []
    _arguments: dict[str, Any] = PrivateAttr(default_factory=dict)

    @model_validator(mode="after")
    def _known_arguments(self) -> Self:
        for config in self.pluginConfig:
            if config.name not in ARGUMENTS:
                raise ValueError(f"pluginConfig: {config.name} takes no arguments here")
            self._arguments[config.name] = ARGUMENTS[config.name].model_validate(config.args)
        return self

    def arguments(self, plugin: str) -> Any:
        """Return the plugin's validated arguments, or None if the profile has none for it."""
        return self._arguments.get(plugin)


# --- extenders


class ManagedResource(Model):
    name: str
    ignoredByScheduler: bool = False


class Tls(Model):
    insecure: bool = False
    serverName: str = ""
    certFile: FilePath | None = None
    keyFile: FilePath | None = None
    caFile: FilePath | None = None


class Extender(Model):
    urlPrefix: Annotated[str, Field(pattern=r"^https?://[^/]")]
    filterVerb: str = ""
    prioritizeVerb: str = ""
    weight: Annotated[int, Field(ge=0)] = 0
    bindVerb: str = ""
    enableHTTPS: bool = False
    tlsConfig: Tls = Tls()
    httpTimeout: Seconds = 5.0
    nodeCacheCapable: bool = False
    managedResources: list[ManagedResource] = []
    ignorable: bool = False

    @model_validator(mode="after")
    def _validate_weight(self) -> Self:
        if self.prioritizeVerb and not self.weight:
            raise ValueError("must have a positive weight applied to it")
        return self


# --- the file


class LeaderElection(Model):
    leaderElect: bool = True
    leaseDuration: Seconds = 15.0
    renewDeadline: Seconds = 10.0
    retryPeriod: Seconds = 2.0
    resourceLock: Literal["leases"] = "leases"
    resourceName: str = "kube-scheduler"
    resourceNamespace: str = "kube-system"


class ClientConnection(Model):
    kubeconfig: str = ""


class Configuration(Model):
    apiVersion: Literal["kubescheduler.config.k8s.io/v1"]
    kind: Literal["KubeSchedulerConfiguration"]
    leaderElection: LeaderElection = LeaderElection()
    clientConnection: ClientConnection = ClientConnection()
    percentageOfNodesToScore: Percentage = 0
    podInitialBackoffSeconds: Annotated[int, Field(ge=1)] = 1
    podMaxBackoffSeconds: Annotated[int, Field(ge=1)] = 10
    profiles: Annotated[list[Profile], Field(min_length=1)] = [Profile()]
    extenders: list[Extender] = []

    @model_validator(mode="after")
    def _validate_profiles(self) -> Self:
        names = [profile.schedulerName for profile in self.profiles]
        if len(set(names)) < len(names):
            raise ValueError("profiles: each needs a schedulerName of its own")
        if self.podMaxBackoffSeconds < self.podInitialBackoffSeconds:
            raise ValueError("podMaxBackoffSeconds must be greater than or equal to podInitialBackoffSeconds")
        if sum(bool(extender.bindVerb) for extender in self.extenders) > 1:
            raise ValueError("extenders: only one extender can implement bind")
        return self
