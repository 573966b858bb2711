import pytest

from minik8s.controllers import registry


def names(*flags: str) -> set[str]:
    return {entry.name for entry in registry.selected(flags)}


def test_star_selects_all_default_controllers() -> None:
    assert names("*") == {entry.name for entry in registry.CONTROLLERS if entry.on_by_default}


def test_controllers_are_enabled_and_disabled_by_name_or_alias() -> None:
    assert "deployment-controller" not in names("*", "-deployment-controller")
    assert "deployment-controller" not in names("*", "-deployment")
    assert names("deployment") == {"deployment-controller"}


def test_unknown_controller_name_is_rejected() -> None:
    with pytest.raises(ValueError, match='"deploymint" is not in the list of known controllers'):
        names("*", "-deploymint")


@pytest.mark.parametrize("entry", registry.CONTROLLERS, ids=lambda entry: entry.name)
def test_every_descriptor_loads_a_controller_of_its_name(entry: registry.ControllerDescriptor) -> None:
    assert entry.load().name == entry.name
