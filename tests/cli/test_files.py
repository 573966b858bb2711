"""Commands that read users' files, run in this process."""

import json
import os
import subprocess
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from minik8s.cli.__main__ import main
from minik8s.cli.flags import parse
from minik8s.cli.printers import printing
from minik8s.cli.registry import load
from minik8s.cli.resource import manifests
from minik8s.cli.util.errors import CliError
from minik8s.testing import objects
from minik8s.util.formats import reader
from tests.cli.conftest import MK8S, Commands

CONFIG_MAP = "apiVersion: v1\nkind: ConfigMap\n"


@pytest.fixture
def mk8s(commands: Commands, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: Any) -> Any:
    monkeypatch.setenv("KUBECONFIG", str(commands.server.kubeconfig))
    monkeypatch.setenv("KUBECACHEDIR", str(tmp_path / "cache"))
    monkeypatch.chdir(tmp_path)

    def run(line: str, code: int = 0) -> str:
        ended, printed = main(line.split()), capsys.readouterr()
        assert ended == code, printed
        return printed.err if code else printed.out

    return run


@pytest.mark.parametrize(
    ("text", "cause"),
    [
        (CONFIG_MAP + "metadata:\n  name: 123", "line 4: metadata.name must be a string, not a number; put it in quotes"),
        (CONFIG_MAP + "metadata:\n- name: a", "line 3: metadata must be a mapping, not a list"),
        (CONFIG_MAP + "metadata:\n  annotations:\n    a:b", "line 4: metadata.annotations must be a mapping, not a string"),
        ("apiVersion: v1\nkind: List\nitems:\n- {kind: A}\n-\n", r"line 5: items\[1\] must be a mapping, not null"),
        (CONFIG_MAP + "---\napiVersion: v1", "line 4: error validating data: kind not set"),
        (CONFIG_MAP + "---\n- a", "line 4: error validating data: invalid object"),
    ],
)  # fmt: skip
def test_malformed_manifest_error_includes_the_line_number(text: str, cause: str) -> None:
    with pytest.raises(CliError, match=f'"f.yaml": {cause}'):
        list(manifests.parse(text.encode(), "f.yaml"))


def test_the_pytest_plugin_reads_typed_lists_and_kustomizations(tmp_path: Path) -> None:
    expected = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "a"}}
    typed = {"apiVersion": "v1", "kind": "ConfigMapList", "items": [{"metadata": {"name": "a"}}]}
    assert objects.read(typed) == objects.read(printing.dump_yaml(typed)) == [expected]
    (tmp_path / "a.yaml").write_text(json.dumps(expected))
    (tmp_path / "kustomization.yaml").write_text("resources: [a.yaml]\nnamePrefix: my-\n")
    assert [obj["metadata"]["name"] for obj in objects.read(tmp_path)] == ["my-a"]


def test_apply_parses_yaml_scalars_like_kubectl(mk8s: Any) -> None:
    Path("a.yaml").write_text(CONFIG_MAP + "metadata: {name: a}\ndata: {ACCEPT_EULA: Y}")
    assert "cannot unmarshal bool" in mk8s("apply -f a.yaml", 1)
    Path("a.yaml").write_text(CONFIG_MAP + "metadata: {name: a}\ndata: {commit: 1234e567, unset: null}")
    assert mk8s("apply -f a.yaml -o jsonpath={.data}") == '{"commit":"1234e567"}'
    mk8s("""patch cm a -p {"metadata":{"finalizers":["a.io/b"]}}""")
    Path("a.yaml").write_text(CONFIG_MAP + "metadata: {name: a, finalizers: [{name: b}]}")
    assert 'from "a.yaml"' in mk8s("apply -f a.yaml", 1)


def test_sort_by_applies_to_every_output_format(mk8s: Any) -> None:
    mk8s("create namespace sorted")
    for name, size in (("a", "1Gi"), ("b", "500Mi")):
        mk8s(f"-n sorted create configmap {name} --from-literal=size={size}")
    assert mk8s("-n sorted get cm --sort-by=.data.size -o name").split() == ["configmap/b", "configmap/a"]
    assert mk8s("-n sorted get cm a b --sort-by=data.size --no-headers").split()[::3] == ["b", "a"]
    assert "couldn't find any field" in mk8s("-n sorted get cm --sort-by=.absent -o name", 1)
    assert "index 0, length 0" in mk8s("-n sorted get pods -o jsonpath={.items[0].metadata.name}", 1)


def test_custom_columns_show_values_as_go_does(mk8s: Any) -> None:
    Path("columns").write_bytes(b"\xef\xbb\xbfF  S\r\n.spec.finalizers  spec\r\n")
    for output in ("custom-columns=F:.spec.finalizers,S:{.spec}", "custom-columns-file=columns"):
        assert mk8s(f"get ns default -o {output}") == "F              S\n[kubernetes]   map[finalizers:[kubernetes]]\n"


def test_files_become_config_map_data(mk8s: Any) -> None:
    Path("a").write_text("A=1 \n")
    Path("b").write_text("B=2\nexport C=3\n")
    create = "create configmap x --dry-run=client -o jsonpath={.data}"
    assert mk8s(f"{create} --from-env-file a") == '{"A":"1 "}'
    assert list(json.loads(mk8s(f"{create} --from-file a,b"))) == ["a", "b"]
    assert 'b: line 2: "export C" is not a valid key' in mk8s(f"{create} --from-env-file a,b", 1)


def test_kubeconfig_impersonation_applies_unless_flags_override_it(mk8s: Any, commands: Commands) -> None:
    config = reader.load_file(commands.server.kubeconfig)
    config["users"][0]["user"] |= {"as": "somebody", "as-groups": ["one", "two"]}
    Path("as").write_text(json.dumps(config))
    whoami = "--kubeconfig as auth whoami -o jsonpath={..username}{..groups}"
    assert mk8s(whoami) == 'somebody["one","two","system:authenticated"]'
    assert mk8s(f"{whoami} --as other --as-group three") == 'other["three","system:authenticated"]'


def test_config_changes_the_file_that_holds_the_entry(mk8s: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    Path("one").write_text("users: null\n")
    Path("two").write_text("contexts: [{name: x, context: {cluster: c}}]\ncurrent-context: x\n")
    monkeypatch.setenv("KUBECONFIG", ":absent:one:two")
    assert mk8s("config set-context --current --namespace=no") == 'Context "x" modified.\n'
    mk8s("config rename-context x y")
    mk8s("config set-credentials me --token=0123")
    assert reader.load_file("one")["users"] == [{"name": "me", "user": {"token": "0123"}}]
    assert reader.load_file("two")["contexts"] == [{"name": "y", "context": {"cluster": "c", "namespace": "no"}}]
    assert mk8s("config current-context") == "y\n"


def test_utf8_files_work_in_an_ascii_locale(tmp_path: Path) -> None:
    file = tmp_path / "é.yaml"
    file.write_bytes(f"{CONFIG_MAP}metadata: {{name: a}}\ndata: {{who: Zoë}}".encode())
    locale = {"LC_ALL": "C", "PYTHONUTF8": "0", "PYTHONCOERCECLOCALE": "0"}
    words = ["annotate", "--local", "-f", str(file), "by=Renée", "-o", "jsonpath={..who} {..by}"]
    done = subprocess.run([*MK8S, *words], env=os.environ | locale, capture_output=True, timeout=120, check=False)
    assert (done.stdout.decode(), done.stderr) == ("Zoë Renée", b"")


def test_run_refuses_a_port_that_is_no_number(mk8s: Any) -> None:
    assert "--port must be a number, not 'abc'" in mk8s("run web --image=a --port=abc --expose", 1)


def test_events_are_watched_in_an_output_format_too(mk8s: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    async def one_change(*arguments: Any, **options: Any) -> Any:
        yield SimpleNamespace(type="ADDED", object={"metadata": {"name": "later"}, "type": "Normal"})

    monkeypatch.setattr("minik8s.kubeclient.ResourceClient.watch", one_change)
    assert mk8s("events --watch -o name").endswith("event/later\n")
    assert "\nkind: Event\n" in mk8s("events --watch -o yaml")


def test_config_unset_removes_whole_entries_and_fields_whatever_their_names(mk8s: Any) -> None:
    names = ("bob", "ann@corp.example", "10.0.0.1")
    for name in names:
        mk8s(f"--kubeconfig k config set users.{name}.token made-up")
    mk8s("--kubeconfig k config set users.10.0.0.1.exec.command login")
    mk8s("--kubeconfig k config set contexts.x.user bob")
    mk8s("--kubeconfig k config set clusters.c.server https://127.0.0.1:1")
    for path in ("users.bob", "users.ann@corp.example", "users.10.0.0.1.token", "contexts.x", "clusters.c"):
        assert mk8s(f"--kubeconfig k config unset {path}") == f'Property "{path}" unset.\n'
    assert "`nobody` is invalid" in mk8s("--kubeconfig k config unset users.nobody.token", 1)
    assert "names no field" in mk8s("--kubeconfig k config set users.ann@corp.example x", 1)
    config = reader.load_file(Path("k"))
    assert config["users"] == [{"name": "10.0.0.1", "user": {"exec": {"command": "login"}}}]
    mk8s("--kubeconfig k config unset users")
    assert "users" not in reader.load_file(Path("k"))
    assert config["contexts"] == config["clusters"] == []


def test_diff_does_not_report_a_bad_flag_as_a_difference(mk8s: Any) -> None:
    assert "unknown flag" in mk8s("diff --nothing", 2)


@pytest.mark.parametrize(("flags", "names"), [([], ["deep", "top"]), (["--recursive=false"], ["top"])])
@pytest.mark.parametrize("command", ["wait", "set selector"])
def test_wait_and_set_selector_include_subdirectories(command, flags, names, tmp_path):
    (tmp_path / "more").mkdir()
    for path in (tmp_path / "top.yaml", tmp_path / "more/deep.yaml"):
        path.write_text(f"{{apiVersion: v1, kind: Service, metadata: {{name: {path.stem}}}}}")
    options = parse(load(command).options_type, ["-f", str(tmp_path), *flags])
    assert [manifest["metadata"]["name"] for _, manifest in manifests.named(options)] == names
