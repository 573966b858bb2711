"""A kopf operator for a custom resource; it records $NAME in the status of each object that it handles."""

import os
from typing import Any

import kopf


@kopf.on.create("tests.mk8s", "v1", "lamps")
@kopf.on.update("tests.mk8s", "v1", "lamps", field="spec")
def switch(spec: dict[str, Any], patch: Any, **_: Any) -> None:
    patch.status["lit"] = {"power": spec["watts"] > 0, "by": os.environ["NAME"]}
