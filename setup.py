"""Leaves out the dependencies that have no wheel for this platform, which markers in pyproject.toml cannot express for musl.

Everything else is in pyproject.toml. A wheel for publishing must be built where all of them exist, such as Debian on x86_64.
"""

import runpy
from pathlib import Path

from setuptools import Distribution, setup

installable = runpy.run_path(str(Path(__file__).parent / "minik8s/componentbase/optional.py"))["installable"]


class PlatformDistribution(Distribution):
    def parse_config_files(self, *args, **kwargs):
        super().parse_config_files(*args, **kwargs)
        self.install_requires = self.metadata.install_requires = installable(self.install_requires)


setup(distclass=PlatformDistribution)
