"""A new command or setting goes into the model, or into ``omissions.py`` with a reason."""

import dataclasses

from minik8s.cli.flags import declared_flags
from minik8s.cli.registry import MODULES, load
from minik8s.cluster.state.config import ClusterConfig
from minik8s.cluster.state.spec import Spec
from tests.lives import omissions
from tests.lives.features import FEATURES
from tests.lives.operations import OPERATIONS


def assert_accounted_for(existing, modelled, omitted):
    assert existing - modelled - omitted == set(), "add these to the model, or to omissions.py with the reason"
    assert (modelled | omitted) - existing == set(), "these do not exist"
    assert modelled & omitted == set(), "these are in the model, so take them out of omissions.py"


def test_every_command_is_in_the_model_or_has_a_reason():
    omitted = set()
    for name in omissions.listed(omissions.COMMANDS):
        omitted |= {command for command in MODULES if f"{command} ".startswith(f"{name} ")} or {name}
    modelled = {command for operation in OPERATIONS.values() for command in operation.commands}

    assert_accounted_for(set(MODULES), modelled, omitted)


def test_every_setting_is_in_the_model_or_has_a_reason():
    existing = {field.name for field in dataclasses.fields(Spec)} | set(ClusterConfig.__annotations__)
    modelled = {name for feature in FEATURES.values() for name in feature.settings.split()}

    assert_accounted_for(existing, modelled, omissions.listed(omissions.SETTINGS))


def test_every_flag_of_up_is_in_the_model_or_has_a_reason():
    existing = {flag.name for flag in declared_flags(load("up").options_type)}
    words = [word for feature in FEATURES.values() for word in feature.flags.split()]
    modelled = {"name", "config", *(word.removeprefix("--") for word in words if word.startswith("--"))}

    assert_accounted_for(existing, modelled, omissions.listed(omissions.FLAGS))
