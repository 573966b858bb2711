"""Describers for Namespaces, ConfigMaps, Secrets and ServiceAccounts."""

from minik8s.apimachinery.meta import Object
from minik8s.cli.describers.writer import PrefixWriter
from minik8s.cli.util.session import Session


async def describe_namespace(session: Session, namespace: Object, prose: PrefixWriter) -> None:
    meta = namespace["metadata"]
    prose.line(0, "Name:", meta["name"])
    prose.mapping(0, "Labels:", meta.get("labels"))
    prose.annotations(meta.get("annotations"))
    prose.line(0, "Status:", (namespace.get("status") or {}).get("phase"))
    quotas = await session.client.resource("v1", "resourcequotas").list(meta["name"])
    limits = await session.client.resource("v1", "limitranges").list(meta["name"])
    prose.line(0, "")
    if not quotas["items"]:
        prose.line(0, "No resource quota.")
    else:
        prose.line(0, "Resource Quotas")
    for quota in quotas["items"]:
        prose.line(1, "Name:", quota["metadata"]["name"])
        prose.line(1, "Resource", "Used", "Hard")
        prose.line(1, "--------", "---", "---")
        status = quota.get("status") or {}
        for name, hard in sorted((status.get("hard") or {}).items()):
            prose.line(1, name, (status.get("used") or {}).get(name, "0"), hard)
    prose.line(0, "")
    if not limits["items"]:
        prose.line(0, "No LimitRange resource.")
    else:
        prose.line(0, "Resource Limits")
        prose.line(1, "Type", "Resource", "Min", "Max", "Default Request", "Default Limit", "Max Limit/Request Ratio")
        prose.line(1, "----", "--------", "---", "---", "---------------", "-------------", "-----------------------")
    for limit in limits["items"]:
        _limit_range(prose, limit)


def _limit_range(prose: PrefixWriter, limit: Object) -> None:
    fields = ("min", "max", "defaultRequest", "default", "maxLimitRequestRatio")
    for item in limit["spec"]["limits"]:
        for resource in sorted({key for field in fields for key in item.get(field) or {}}):
            prose.line(1, item["type"], resource, *((item.get(field) or {}).get(resource, "-") for field in fields))


async def describe_config_map(session: Session, config_map: Object, prose: PrefixWriter) -> None:
    prose.heading(config_map)
    prose.mapping(0, "Labels:", config_map["metadata"].get("labels"))
    prose.annotations(config_map["metadata"].get("annotations"))
    prose.line(0, "")
    prose.line(0, "Data")
    prose.line(0, "====")
    for key, value in sorted((config_map.get("data") or {}).items()):
        prose.line(0, f"{key}:")
        prose.line(0, "----")
        prose.line(0, value)
        prose.line(0, "")
    prose.line(0, "")
    prose.line(0, "BinaryData")
    prose.line(0, "====")
    for key, value in sorted((config_map.get("binaryData") or {}).items()):
        prose.line(0, f"{key}: {_decoded_size(value)} bytes")
    prose.line(0, "")


def _decoded_size(value: str) -> int:
    import base64

    return len(base64.b64decode(value))


async def describe_secret(session: Session, secret: Object, prose: PrefixWriter) -> None:
    prose.heading(secret)
    prose.mapping(0, "Labels:", secret["metadata"].get("labels"))
    prose.annotations(secret["metadata"].get("annotations"))
    prose.line(0, "")
    prose.line(0, "Type:", secret.get("type"))
    prose.line(0, "")
    prose.line(0, "Data")
    prose.line(0, "====")
    for key, value in sorted((secret.get("data") or {}).items()):
        prose.line(0, f"{key}:", f"{_decoded_size(value)} bytes")


async def describe_service_account(session: Session, account: Object, prose: PrefixWriter) -> None:
    prose.heading(account)
    prose.mapping(0, "Labels:", account["metadata"].get("labels"))
    prose.annotations(account["metadata"].get("annotations"))
    for field, title in (("imagePullSecrets", "Image pull secrets:"), ("secrets", "Mountable secrets:")):
        prose.line(0, title, ",".join(s["name"] for s in account.get(field) or []) or "<none>")
    secrets = await session.client.resource("v1", "secrets").list(
        account["metadata"]["namespace"], field_selector="type=kubernetes.io/service-account-token"
    )
    uid = account["metadata"]["uid"]
    tokens = [s["metadata"]["name"] for s in secrets["items"] if _account_of(s) == uid]
    prose.line(0, "Tokens:", ",".join(tokens) or "<none>")


def _account_of(secret: Object) -> str:
    return (secret["metadata"].get("annotations") or {}).get("kubernetes.io/service-account.uid", "")
