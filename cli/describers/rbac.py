"""The describer for Roles and ClusterRoles."""

from itertools import product
from typing import NamedTuple

from minik8s.apimachinery.meta import Object
from minik8s.cli.describers.writer import PrefixWriter
from minik8s.cli.util.session import Session


class _Row(NamedTuple):
    """One row of the table of rules, with its fields in the order in which kubectl sorts by them."""

    verbs: str
    group: str = ""
    resource: str = ""
    name: str = ""
    url: str = ""


async def describe_role(session: Session, role: Object, writer: PrefixWriter) -> None:
    writer.line(0, "Name:", role["metadata"]["name"])
    writer.labels_and_annotations(role["metadata"])
    writer.line(0, "PolicyRule:")
    writer.line(1, "Resources", "Non-Resource URLs", "Resource Names", "Verbs")
    writer.line(1, "---------", "-----------------", "--------------", "-----")
    # kubectl sorts by the rules' text, in which each field ends with a bracket.
    for row in sorted(_rows(role.get("rules") or []), key=lambda row: "]".join(row) + "]"):
        plural, slash, subresource = row.resource.partition("/")
        qualified = f"{plural}.{row.group}" if row.group else plural
        writer.line(1, qualified + slash + subresource, f"[{row.url}]", f"[{row.name}]", row.verbs)


def _rows(rules: list[Object]) -> list[_Row]:
    """Return one row for each resource and name, with the verbs of all rules for it, and one for each URL and verb."""
    verbs_by_target: dict[tuple[str, str, str], list[str]] = {}
    rows = []
    for rule in rules:
        names = rule.get("resourceNames") or [""]
        for target in product(rule.get("apiGroups") or [], rule.get("resources") or [], names):
            verbs_by_target.setdefault(target, []).extend(rule["verbs"])
        for url, verb in product(rule.get("nonResourceURLs") or [], rule["verbs"]):
            rows.append(_Row(f"[{verb}]", url=url))
    for target, verbs in verbs_by_target.items():
        rows.append(_Row(f"[{' '.join(dict.fromkeys(verbs))}]", *target))
    return rows
