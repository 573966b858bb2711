"""The one name that minik8s adds to an environment: ``import minik8s.kubeclient``, ``python -m minik8s.apiserver``.

The layout, which is explained only here:

- A checkout has the components and the command line at its top, where a reader looks first: ``scheduler/``, ``cli/``.
- It has the packages that they share in this directory: ``minik8s/kubeclient/``.
- A wheel has all of them in this directory, so that no common name such as ``proxy`` enters a user's environment.
- Code imports both kinds alike, as ``minik8s.scheduler`` and ``minik8s.kubeclient``. For that, in a checkout, the
  lines below add the top of the repository to this package's search path.
- mypy and editors do not run those lines, so :mod:`minik8s.checkout` shows them where the files are.
"""

import os
import sys
from importlib.machinery import SOURCE_SUFFIXES, FileFinder, ModuleSpec, SourceFileLoader

#: The packages that a checkout has at its top level.
TOP_LEVEL = ("apiserver", "cli", "controllers", "etcd_raft", "kubelet", "proxy", "scheduler")
#: What the command line and the fixtures say on Windows, where no other module can be imported.
USE_WSL = "minik8s does not run on Windows itself: install WSL 2 (wsl --install), and use minik8s inside it"
#: Whether this Python has wheels of all that a cluster needs. See :mod:`minik8s.installer.program`.
RUNS_CLUSTERS = sys.version_info < (3, 15)


class _CheckoutFinder(FileFinder):
    """Searches the top of a checkout, where ``tests``, ``setup.py`` and the like are no part of this package."""

    def find_spec(self, fullname: str, target: object = None) -> ModuleSpec | None:
        package, _, name = fullname.rpartition(".")
        return None if package == __name__ and name not in TOP_LEVEL else super().find_spec(fullname)


# Like pkgutil.extend_path(__path__, __name__).
# Jedi looks for the re-exports of checkout.py only if it finds that text here.
if not os.path.isdir(os.path.join(__path__[0], TOP_LEVEL[0])):
    __path__.append(os.path.dirname(__path__[0]))
    sys.path_importer_cache[__path__[-1]] = _CheckoutFinder(__path__[-1], (SourceFileLoader, SOURCE_SUFFIXES))


def require_python_3_14(feature: str, lacking: str = "") -> None:
    """Raise ImportError on 3.15, for code that runs in the user's process and needs what pip has left out there.

    If it is only ``lacking`` one package, and the user has installed that, it runs.
    """
    if RUNS_CLUSTERS:
        return
    from importlib.util import find_spec  # noqa: PLC0415

    if not (lacking and find_spec(lacking)):
        other_way = f", or `pip install {lacking}` (on Linux, that needs glibc 2.39)" if lacking else ""
        raise ImportError(
            f"{feature} runs in your own process, so it needs minik8s installed on Python 3.14{other_way}"
        )
