"""kube-apiserver's flags are accepted where they say what this server does anyway, and refused by name otherwise."""

import pytest

from minik8s.apiserver import component, options
from minik8s.apiserver.http2.connection import Http2Settings

REQUIRED = ["--etcd-servers=http://127.0.0.1:1", "--client-ca-file=ca", "--cert-dir=/certs", "--bind-address=127.0.0.1"]


def test_flags_that_change_nothing_are_accepted():
    given = [
        "--feature-gates=JobManagedBy=true,CBORServingAndStorage=false",
        "--runtime-config=api/all=true,batch/v1,policy/v1beta1=false",
        "--profiling=false",
        "--watch-cache-sizes=pods#10",
    ]
    assert options.read([*REQUIRED, *given]).watch_cache_sizes == "pods#10"


def test_the_flags_of_http2_configure_the_server(capsys):
    def settings(*given):
        return component._http2(options.read([*REQUIRED, *given]))

    assert settings() == Http2Settings(100, 0)
    assert settings("--http2-max-streams-per-connection=7", "--goaway-chance=.02") == Http2Settings(7, 0.02)
    assert settings("--disable-http2-serving") is None
    with pytest.raises(SystemExit):
        settings("--goaway-chance=0.03")
    assert "0.03 is not between 0 and 0.02" in capsys.readouterr().err


@pytest.mark.parametrize(
    ("given", "named"),
    [
        ("--feature-gates=WatchList=true,JobManagedBy=false,Magic=true", "JobManagedBy=false, Magic=true;"),
        ("--runtime-config=resource.k8s.io/v1alpha3=true", "resource.k8s.io/v1alpha3=true"),
        ("--runtime-config=batch/v1=false", "batch/v1=false"),
        ("--enable-priority-and-fairness=false", "false; only true is"),
    ],
)
def test_flags_that_would_change_something_are_refused_by_name(given, named, capsys):
    with pytest.raises(SystemExit):
        options.read([*REQUIRED, given])
    assert f"{given.partition('=')[0]}: not supported: {named}" in capsys.readouterr().err
