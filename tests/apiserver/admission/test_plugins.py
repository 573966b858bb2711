"""Enabling admission plugins, and reading their configuration."""

from pathlib import Path

import pytest

from minik8s.apiserver.admission.plugins import DEFAULT, ORDER, configurations, enabled


def test_default_plugins_run_in_upstream_order() -> None:
    assert enabled((), ()) == [name for name in ORDER if name in DEFAULT]


def test_flags_turn_plugins_on_and_off() -> None:
    names = enabled(("NodeRestriction",), ("PodSecurity", "ResourceQuota"))
    assert names[:4] == ["NamespaceLifecycle", "LimitRanger", "ServiceAccount", "NodeRestriction"]
    assert not {"PodSecurity", "ResourceQuota"} & set(names)


@pytest.mark.parametrize(
    ("on", "off", "why"),
    [
        (("Magic",), (), '--enable-admission-plugins: plugin "Magic" is unknown'),
        ((), ("Magic",), '--disable-admission-plugins: plugin "Magic" is unknown'),
        (("Priority",), ("Priority",), r"\[Priority\] in enable-admission-plugins and disable-admission-plugins overlapped"),
    ],
)  # fmt: skip
def test_invalid_admission_plugin_flags_are_rejected(on: tuple[str, ...], off: tuple[str, ...], why: str) -> None:
    with pytest.raises(ValueError, match=why):
        enabled(on, off)


def test_plugin_configuration_may_be_inline_or_in_its_own_file(tmp_path: Path) -> None:
    (tmp_path / "security.yaml").write_text("defaults: {enforce: baseline}\n")
    file = tmp_path / "admission.yaml"
    file.write_text(
        "apiVersion: apiserver.config.k8s.io/v1\nkind: AdmissionConfiguration\nplugins:\n"
        "- {name: PodSecurity, path: security.yaml}\n- {name: ResourceQuota, configuration: {limitedResources: []}}\n"
    )
    assert configurations(str(file)) == {
        "PodSecurity": {"defaults": {"enforce": "baseline"}},
        "ResourceQuota": {"limitedResources": []},
    }
    assert configurations("") == {}


_KEYS_FOR_WEBHOOKS = """
kind: AdmissionConfiguration
plugins: [{name: MutatingAdmissionWebhook, configuration: {kubeConfigFile: /etc/webhooks.yaml}}]
"""
_STATIC_WEBHOOKS = _KEYS_FOR_WEBHOOKS.replace("kubeConfigFile", "staticManifestsDir")


@pytest.mark.parametrize("text", ["kind: Pod\n", "- a\n", "{", _KEYS_FOR_WEBHOOKS, _STATIC_WEBHOOKS])
def test_invalid_admission_configuration_file_is_rejected(tmp_path: Path, text: str) -> None:
    file = tmp_path / "admission.yaml"
    file.write_text(text)
    with pytest.raises(ValueError, match="--admission-control-config-file"):
        configurations(str(file))
