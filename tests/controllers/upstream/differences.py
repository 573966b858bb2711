"""Intended differences from Kubernetes 1.34 that apply to all scenarios, and controllers that have no scenario."""

from tests.controllers.upstream.scenario import Difference

EVERYWHERE: tuple[Difference, ...] = ()

#: Why a controller has no scenario.
NOT_COMPARED: dict[str, str] = {}
