from minik8s.cluster.planning import kubeadm
from tests.cluster.specs import stored_spec


def test_the_kubeadm_layout_recognizes_flags_that_name_keys_and_certificates():
    files = ["--service-account-key-file=/keys/sa.pub", "--client-ca-file=/keys/ca.crt"]
    spec = stored_spec("default", settings={"flags": {"apiserver": [*files, "--runtime-config=api/all=true"]}})
    assert [flag for _, flag in kubeadm.file_flags(spec)] == files
