"""What pyproject.toml cannot express: packages below one name from several directories, and dependencies that musl has no wheel for.

A wheel for publishing must be built where all of them exist, such as Debian on x86_64.
"""

import runpy
from pathlib import Path

from setuptools import Distribution, find_packages, setup

installable = runpy.run_path(str(Path(__file__).parent / "minik8s/componentbase/optional.py"))["installable"]
TOP_LEVEL = ("apiserver", "cli", "controllers", "etcd_raft", "kubelet", "proxy", "scheduler")


class PlatformDistribution(Distribution):
    def parse_config_files(self, *args, **kwargs):
        super().parse_config_files(*args, **kwargs)
        self.install_requires = self.metadata.install_requires = installable(self.install_requires)


setup(
    distclass=PlatformDistribution,
    packages=[
        *find_packages(include=["minik8s*"]),
        *(f"minik8s.{name}" for name in find_packages(include=[f"{top}*" for top in TOP_LEVEL])),
    ],
    package_dir={f"minik8s.{name}": name for name in TOP_LEVEL},
)
