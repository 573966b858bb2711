"""What only a real systemd machine shows: cgroup v2, systemd-resolved, login sessions, boot units and ufw."""

import json

import pytest

BOTH = pytest.mark.parametrize("account", ["root", "user"], indirect=True)


def pod(name, resources=None, **spec):
    container = {"name": "main", "image": "mk8s.local/host", "command": ["sleep", "3600"], "resources": resources or {}}
    spec |= {"containers": [container], "terminationGracePeriodSeconds": 0}
    return {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name}, "spec": spec}


@BOTH
def test_pods_get_limits_weights_a_read_only_sys_and_the_hosts_names(guest, account):
    pods = [
        pod("large", {"requests": {"cpu": "800m"}, "limits": {"memory": "64Mi"}}, dnsPolicy="Default"),
        pod("small", {"requests": {"cpu": "10m"}}, hostNetwork=True),
    ]
    print(account.mk8s("up"))
    account.mk8s("apply -f -", stdin=json.dumps({"apiVersion": "v1", "kind": "List", "items": pods}))
    account.mk8s("wait --for=condition=Ready pods --all --timeout=5m")

    for name in ("large", "small"):
        assert "198.51.100.1" in account.mk8s(f"exec {name} -- getent hosts registry-1.docker.io")
    assert account.mk8s("exec large -- cat /sys/fs/cgroup/memory.max") == f"{64 * 2**20}\n"
    mounts = [line.split() for line in account.mk8s("exec large -- cat /proc/mounts").splitlines()]
    assert {mount[3][:2] for mount in mounts if mount[1] in ("/sys", "/sys/fs/cgroup")} == {"ro"}

    parents = "for pid in $(pgrep -fx 'sleep 3600'); do cat /sys/fs/cgroup$(cut -d: -f3 /proc/$pid/cgroup)/../cpu.weight; done"
    small, large = sorted(map(int, guest.run(parents, user="root").stdout.split()))
    assert large > 10 * small


@BOTH
def test_cluster_outlives_the_terminal_and_the_login(guest, account):
    guest.run("loginctl enable-linger user", user="root")
    try:
        guest.run(f"systemd-run --user --scope --unit terminal {account.command} up", own_session=True)
        guest.run("systemctl --user stop terminal.scope", check=False)
        guest.log_out("user")
        assert " Ready " in account.mk8s("get nodes")
    finally:
        guest.run("loginctl disable-linger user", user="root")


@pytest.mark.parametrize("account", ["root"], indirect=True)
def test_boot_unit_is_active_and_ufw_lets_pods_through(guest, account):
    guest.run("ufw allow 22/tcp && ufw --force enable", user="root")
    try:
        assert "service hello answers" in account.mk8s("up --boot -f examples/01-hello.yaml")
        assert guest.run("systemctl is-active 'mk8s-*.service'").stdout == "active\n"
        assert "sudo" in guest.run("./mk8s down", check=False).stdout
    finally:
        guest.run("ufw --force disable", user="root")


@pytest.mark.parametrize("account", ["root"], indirect=True)
def test_machines_containerd_with_the_systemd_cgroup_driver_runs_pods(guest, account):
    configure = """
    containerd config default | sed 's/SystemdCgroup = false/SystemdCgroup = true/' >/etc/containerd/config.toml
    grep -q 'SystemdCgroup = true' /etc/containerd/config.toml
    mkdir -p /etc/cni/net.d
    echo '{"cniVersion": "1.0.0", "name": "host", "type": "ptp", "ipam": {"type": "host-local", "subnet": "10.22.0.0/24"}}' \\
        >/etc/cni/net.d/host.conf
    sed -i 's#/opt/cni/bin#/usr/lib/cni#; s#registry.k8s.io/pause:[0-9.]*#mk8s.local/pause:1#' /etc/containerd/config.toml
    systemctl restart containerd
    """
    guest.run(configure, user="root")
    endpoint = "--container-runtime-endpoint unix:///run/containerd/containerd.sock"
    assert "service hello answers" in account.mk8s(f"up {endpoint} -f examples/01-hello.yaml")
    assert "cri-containerd-" in guest.run("cat /proc/$(pgrep -f '^python3 -m http.server')/cgroup").stdout
