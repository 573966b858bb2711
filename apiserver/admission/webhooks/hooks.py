"""One admission webhook, parsed once for each revision of its configuration."""

from collections import Counter
from collections.abc import Iterable
from typing import TYPE_CHECKING

from minik8s.apimachinery.meta import Object
from minik8s.apiserver.admission.matching import of_webhook
from minik8s.apiserver.admission.webhooks.review import VERSIONS

if TYPE_CHECKING:
    from minik8s.apiserver.admission.expressions import MatchConditions


class Hook:
    """A parsed webhook. ``again`` counts the earlier webhooks of the same name in its ``configuration``."""

    def __init__(self, configuration: str, again: int, webhook: Object) -> None:
        self.configuration = configuration
        self.uid = f"{configuration}/{webhook['name']}/{again}"
        """An id that is unique among the mutating or the validating webhooks, even if names repeat."""
        self.name: str = webhook["name"]
        self.client: Object = webhook["clientConfig"]
        self.criteria = of_webhook(webhook)
        self.seconds: int = webhook.get("timeoutSeconds") or 10
        self.ignores_failures = webhook.get("failurePolicy") == "Ignore"
        self.wants_reinvocation = webhook.get("reinvocationPolicy") == "IfNeeded"
        self.supports_dry_run = webhook.get("sideEffects") in ("None", "NoneOnDryRun")
        versions = webhook.get("admissionReviewVersions") or ()
        self.version: str = next((version for version in versions if version in VERSIONS), "")
        """The first of the webhook's ``admissionReviewVersions`` that we support; empty if there is none."""
        self.conditions = _conditions(webhook.get("matchConditions") or [])


def _conditions(conditions: list[Object]) -> MatchConditions | None:
    if not conditions:
        return None
    # imported lazily: few webhooks have match conditions
    from minik8s.apiserver.admission.expressions import MatchConditions, scope_of  # noqa: PLC0415

    return MatchConditions(conditions, scope_of({}))


def read(configurations: Iterable[Object]) -> list[Hook]:
    """Return the webhooks of all configurations in call order: by configuration name, then by position."""
    hooks = []
    for configuration in sorted(configurations, key=lambda c: c["metadata"]["name"]):
        seen: Counter[str] = Counter()  # old configurations may use a name twice
        for webhook in configuration.get("webhooks") or ():
            name = webhook["name"]
            hooks.append(Hook(configuration["metadata"]["name"], seen[name], webhook))
            seen[name] += 1
    return hooks
