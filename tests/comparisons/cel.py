"""Compares CEL on kube-apiserver and our API server: which expressions compile, and what they evaluate to.

Each expression is tried as a rule of a CRD, where the object is typed, and in a validating policy, where it is not.
The wording of errors is not compared.
"""

import asyncio
import re
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from pathlib import Path
from random import Random

from minik8s.apimachinery.meta import Object
from tests.comparisons.api_client import Client, Response
from tests.comparisons.apiserver import ApiComparison
from tests.comparisons.cel_expressions import SCHEMA, SELF, VALUE, Generator
from tests.comparisons.comparison import Comparison, Script, Targets

#: Upstream drops warnings beyond 16 long ones.
_EXPRESSIONS = 15
_CRDS = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"
_POLICIES = "/apis/admissionregistration.k8s.io/v1/validatingadmissionpolicies"
_BINDINGS = "/apis/admissionregistration.k8s.io/v1/validatingadmissionpolicybindings"
_DRY_RUN = {"dryRun": "All"}
_RESULT = re.compile(r"#(\d+)=((?:[0-9a-f]{2})*)")

#: Expressions by their number in the script.
Numbered = dict[int, str]


def _validations(expressions: Numbered, field: str, variable: str) -> list[Object]:
    """Return validations that always fail. Unless the expression has an error, the message shows its value in hex."""
    texts = {number: text.replace(SELF, variable) for number, text in expressions.items()}
    return [
        {field: f"[{text}].size() == 0", "messageExpression": f"'#{number}=%x'.format(['%s'.format([[{text}]])])"}
        for number, text in texts.items()
    ]


def _definition(name: str, expressions: Numbered) -> Object:
    spec = {**SCHEMA, "x-kubernetes-validations": _validations(expressions, "rule", "self")}
    schema = {"openAPIV3Schema": {"type": "object", "properties": {"spec": spec, "plain": SCHEMA}}}
    return {
        "metadata": {"name": f"things.{name}.example.com"},
        "spec": {
            "group": f"{name}.example.com", "scope": "Cluster", "names": {"plural": "things", "kind": "Thing"},
            "versions": [{"name": "v1", "served": True, "storage": True, "schema": schema}],
        },
    }  # fmt: skip


def _policy(name: str, expressions: Numbered) -> Object:
    rule = {"apiGroups": [f"{name}.example.com"], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["*"]}
    # The last validation shows that the policy is in effect.
    validations = [*_validations(expressions, "expression", "object.plain"), {"expression": "false"}]
    return {
        "metadata": {"name": name},
        "spec": {"matchConstraints": {"resourceRules": [rule]}, "validations": validations},
    }


def _causes(response: Response) -> list[Object]:
    return response.body.get("details", {}).get("causes", [])


async def _install(client: Client, path: str, build: Callable[[Numbered], Object], expressions: Numbered) -> Numbered:
    """Create an object with as many of the expressions as the server accepts, and return those."""
    while (response := await client.send("POST", path, build(expressions))).status != 201:
        refused = {
            int(found[1]) for c in _causes(response) if (found := re.search(r"validations\[(\d+)\]", c["field"]))
        }
        assert refused, response
        expressions = {number: text for index, (number, text) in enumerate(expressions.items()) if index not in refused}
    return expressions


def _report(where: str, expressions: Numbered, accepted: Numbered, messages: list[str]) -> list[str]:
    values = {
        int(number): bytes.fromhex(value).decode(errors="replace")
        for number, value in _RESULT.findall("\n".join(messages))
    }
    return [
        f"{where} {text}: {values.get(number, 'error') if number in accepted else 'refused'}"
        for number, text in expressions.items()
    ]


class CelComparison(Comparison):
    parallel = 4

    def generate(self, random: Random) -> Script:
        generator = Generator(random)
        return [{"expression": generator.expression()} for _ in range(_EXPRESSIONS)]

    @asynccontextmanager
    async def targets(self, real: Path, folder: Path) -> AsyncIterator[Targets]:
        async with ApiComparison().targets(real, folder) as sessions:
            yield Targets(*map(Client, sessions))

    async def observe(self, target: Client, script: Script, name: str) -> str:
        expressions = dict(enumerate(step["expression"] for step in script))
        things = f"/apis/{name}.example.com/v1/things"
        thing = {"apiVersion": f"{name}.example.com/v1", "kind": "Thing", "metadata": {"name": "a"}}
        binding = {"metadata": {"name": name}, "spec": {"policyName": name, "validationActions": ["Warn"]}}
        try:
            rules = await _install(target, _CRDS, lambda some: _definition(name, some), expressions)
            validations = await _install(target, _POLICIES, lambda some: _policy(name, some), expressions)
            await target.must("POST", _BINDINGS, binding)
            async with asyncio.timeout(60):
                while not (
                    warned := await target.send("POST", things, thing | {"plain": VALUE}, query=_DRY_RUN)
                ).warnings:
                    await asyncio.sleep(0.3)
            refused = await target.send("POST", things, thing | {"spec": VALUE}, query=_DRY_RUN)
        finally:
            for path in (f"{_BINDINGS}/{name}", f"{_POLICIES}/{name}", f"{_CRDS}/things.{name}.example.com"):
                await target.send("DELETE", path)
        lines = _report("rule", expressions, rules, [cause["message"] for cause in _causes(refused)])
        return "\n".join(lines + _report("policy", expressions, validations, warned.warnings))


COMPARISON = CelComparison()
