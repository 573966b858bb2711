"""The Kubernetes version whose API is served, which ``apiserver.openapi.renew`` updates, and our own release."""

VERSION = "v1.37.0"
MINOR = int(VERSION.split(".")[1])
#: The version in ``pyproject.toml``. The installed metadata would be slow to read, and changes under a running process.
RELEASE = "0.8.0"
#: The version that our servers and nodes report. Clients ignore what follows the plus: it is SemVer's build metadata.
BUILD = f"{VERSION}+minik8s-{RELEASE}"
#: The metric by which every component reports that version, in Prometheus' text format.
BUILD_INFO = f"""\
# HELP kubernetes_build_info Always 1; the labels give the version.
# TYPE kubernetes_build_info gauge
kubernetes_build_info{{git_version="{BUILD}",major="1",minor="{MINOR}"}} 1
"""
