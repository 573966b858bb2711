"""The success policy: which completed indexes are enough (upstream: pkg/controller/job/success_policy.go)."""

from minik8s.apimachinery import v1
from minik8s.controllers.job import indexes


def matched_rule(job: v1.Job, completed: set[int]) -> int | None:
    """Return the position of the first success policy rule that the ``completed`` indexes satisfy, or None."""
    for number, rule in enumerate((job["spec"].get("successPolicy") or {}).get("rules") or ()):
        needed = rule.get("succeededCount")
        counted = completed
        if rule.get("succeededIndexes") is not None:
            required = indexes.parse(rule["succeededIndexes"], job["spec"]["completions"])
            counted = completed & required
            needed = len(required) if needed is None else min(needed, len(required))
        if counted and needed is not None and len(counted) >= needed:
            return number
    return None
