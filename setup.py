"""What pyproject.toml cannot express: packages below one name from several directories, dependencies that musl has no
wheel for, and the API's field descriptions, which the build takes from another package.

A wheel for publishing must be built where all of them exist, such as Debian on x86_64.
"""

import os
import runpy
import shutil
import subprocess
import sys
from pathlib import Path

from setuptools import Distribution, find_packages, setup
from setuptools.command.build_py import build_py

installable = runpy.run_path(str(Path(__file__).parent / "minik8s/util/optional.py"))["installable"]
descriptions = runpy.run_path(str(Path(__file__).parent / "apiserver/openapi/descriptions.py"))
# The Dockerfile sets this: it installs the descriptions by a faster route.
WITH_DESCRIPTIONS = not os.environ.get("MK8S_BUILD_WITHOUT_DESCRIPTIONS")
TOP_LEVEL = ("apiserver", "cli", "controllers", "etcd_raft", "kubelet", "proxy", "scheduler")
# With these, an installed package builds its image and runs it under Compose. The image itself needs none.
REPOSITORY_FILES = (
    "docker-compose.yml", "Dockerfile", ".dockerignore", "deploy/single-node.sh", "dependencies.lock",
    "pyproject.toml", "setup.py", "README.md", "LICENSE",
)  # fmt: skip


class PlatformDistribution(Distribution):
    def parse_config_files(self, *args, **kwargs):
        super().parse_config_files(*args, **kwargs)
        self.install_requires = installable(self.install_requires)
        self.metadata.install_requires = self.install_requires


def link_for_editors(site_packages):
    """Write path files, since an editor cannot follow the import hook that setuptools installs."""
    root = Path(__file__).resolve().parent
    (site_packages / "minik8s.pth").write_text(f"{root}\n")
    command = [sys.executable, "-m", "minik8s.checkout", root / ".links", site_packages]
    subprocess.run(command, env=os.environ | {"PYTHONPATH": str(root)}, check=True)


class BuildWithDescriptions(build_py):
    def get_source_files(self):
        return [*super().get_source_files(), *filter(os.path.exists, REPOSITORY_FILES)]

    def run(self):
        super().run()
        if self.editable_mode:
            link_for_editors(Path(self.get_finalized_command("install").install_lib))
        elif all(map(os.path.exists, REPOSITORY_FILES)):
            target = Path(self.build_lib, "minik8s/cluster/providers/compose/repository-files")
            (target / "deploy").mkdir(parents=True, exist_ok=True)
            for name in REPOSITORY_FILES:
                shutil.copy(name, target / name)
        if WITH_DESCRIPTIONS:
            root = Path(__file__).parent if self.editable_mode else Path(self.build_lib, "minik8s")
            descriptions["install"](root / "apiserver/openapi")


setup(
    distclass=PlatformDistribution,
    cmdclass={"build_py": BuildWithDescriptions},
    setup_requires=[descriptions["REQUIREMENT"]] if WITH_DESCRIPTIONS else [],
    packages=[
        *find_packages(include=["minik8s*"]),
        *(f"minik8s.{name}" for name in find_packages(include=[f"{top}*" for top in TOP_LEVEL])),
    ],
    package_dir={f"minik8s.{name}": name for name in TOP_LEVEL},
)
