import pytest

from minik8s.controllers import options


def test_flags_accept_space_or_equals_and_go_durations() -> None:
    flags = options.read(["--kubeconfig", "/x", "--node-monitor-grace-period=1m30s", "--leader-elect=false", "-v", "4"])
    assert (flags.kubeconfig, flags.node_monitor_grace_period, flags.leader_elect, flags.verbosity) == (
        "/x",
        90.0,
        False,
        4,
    )


def test_an_unknown_flag_is_refused() -> None:
    with pytest.raises(SystemExit):
        options.read(["--no-such-flag"])


@pytest.mark.parametrize(
    ("clusters", "flags", "outcome"),
    [
        ("10.0.0.0/8", "", {4: 24, 6: 64}),
        ("10.0.0.0/8", "--node-cidr-mask-size=26", {4: 26, 6: 26}),
        ("10.0.0.0/8,fd00::/48", "--node-cidr-mask-size-ipv4=25 --node-cidr-mask-size-ipv6=80", {4: 25, 6: 80}),
        ("10.0.0.0/8,fd00::/48", "--node-cidr-mask-size=26", "not allowed with dual-stack clusters"),
        (
            "10.0.0.0/8",
            "--node-cidr-mask-size=26 --node-cidr-mask-size-ipv4=25",
            "not allowed if --node-cidr-mask-size is",
        ),
        ("10.0.0.0/8", "--node-cidr-mask-size-ipv6=80", "ipv6 is not allowed for a single-stack IPv4 cluster"),
        ("10.0.0.0/8,11.0.0.0/8", "", "len of ClusterCIDRs==2 and they are not configured as dual stack"),
        ("10.0.0.0/8,fd00::/48,fd01::/48", "", "length of clusterCIDRs is:3 more than max allowed of 2"),
    ],
)
def test_node_cidr_mask_size_is_resolved_per_ip_family(
    clusters: str, flags: str, outcome: dict[int, int] | str, capsys: pytest.CaptureFixture[str]
) -> None:
    words = ["--kubeconfig=/x", f"--cluster-cidr={clusters}", *flags.split()]
    if isinstance(outcome, dict):
        given = options.read(words)
        assert options.masks(given, options.cluster_networks(clusters)) == outcome
        return
    with pytest.raises(SystemExit):
        options.read(words)
    assert outcome in capsys.readouterr().err
