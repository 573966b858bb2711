"""The handover from client-side to server-side apply, while another writer changes the object."""

from minik8s.cli.__main__ import main
from minik8s.cli.resource import writer
from minik8s.kubeclient.rest import JSON_PATCH


def test_handover_is_repeated_after_a_conflict(commands, tmp_path, monkeypatch, capsys):
    head = "{apiVersion: v1, kind: ConfigMap, metadata: {name: app}"
    commands.mk8s("apply", "-f", "-", stdin=f"---\n{head}, data: {{keep: a, old: a}}}}")
    send = writer.send
    others = ["first=1", "second=2"]

    async def send_after_another_writer(*arguments, **options):
        if options["content_type"] == JSON_PATCH and others:
            commands.mk8s("annotate", "configmap/app", others.pop())
        return await send(*arguments, **options)

    monkeypatch.setattr(writer, "send", send_after_another_writer)
    (tmp_path / "app.yaml").write_text(f"---\n{head}, data: {{keep: b}}}}")
    flags = [f"--kubeconfig={commands.server.kubeconfig}", f"--cache-dir={tmp_path}", "-o=jsonpath={.data}"]
    assert main(["apply", "--server-side", "--force-conflicts", f"--filename={tmp_path}/app.yaml", *flags]) == 0
    assert (others, *capsys.readouterr()) == ([], '{"keep":"b"}', "")
