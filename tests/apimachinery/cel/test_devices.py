"""Which device selectors are accepted. The verdicts are kube-apiserver's."""

import pytest

from minik8s.apimachinery.cel.devices import is_too_costly, selector_error


@pytest.mark.parametrize(
    ("expression", "is_refused"),
    [
        ("ALL.all(a, ALL.all(b, ALL.all(c, true)))", False),
        ("ALL.all(a, ALL.all(b, ALL.all(c, ALL.all(d, true))))", True),
        ("ALL['a'].b.matches(ALL['a'].c)", False),
        ("cel.bind(gpu, ALL['a'], gpu.b.lowerAscii() == 'a')", False),
        ("ALL['a'].?b.orValue(false)", False),
        # The size of an attribute is known only on the plain way to it.
        ("ALL.a.b.contains(ALL.a.c)", True),
        ("ALL['a'].?b.orValue('').lowerAscii() == 'a'", True),
    ],
)
def test_selector_may_cost_a_million_on_the_largest_device(expression: str, is_refused: bool) -> None:
    expression = expression.replace("ALL", "device.attributes")
    assert (selector_error(expression), is_too_costly(expression)) == ("", is_refused)


def test_attribute_is_not_dyn() -> None:
    assert selector_error("device.attributes['a'].b") == ""
    assert selector_error("dyn(device.attributes['a'].b)") == "must evaluate to bool or the unknown type, not dyn"
    assert "cannot be range of a comprehension" in selector_error("device.attributes['a'].b.all(x, true)")
