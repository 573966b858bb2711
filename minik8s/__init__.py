"""The one name that minik8s adds to an environment: ``import minik8s.kubeclient``, ``python -m minik8s.apiserver``.

In a wheel every package is below this directory. In a checkout the components and the command line are beside it, at
the top of the repository, and are imported under the same names.
"""

import os
import sys

from minik8s.compat import RenameFinder

#: The packages that a checkout has at its top level.
TOP_LEVEL = ("apiserver", "cli", "controllers", "etcd_raft", "kubelet", "proxy", "scheduler")
#: What the command line and the fixtures say on Windows, where no other module can be imported.
USE_WSL = "minik8s does not run on Windows itself: install WSL 2 (wsl --install), and use minik8s inside it"

# Like pkgutil.extend_path(__path__, __name__). Jedi follows the links of checkout.py only if it finds that text here.
if not os.path.isdir(os.path.join(__path__[0], TOP_LEVEL[0])):
    __path__.append(os.path.dirname(__path__[0]))

sys.meta_path.insert(0, RenameFinder())
