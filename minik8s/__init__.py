"""The one name that minik8s adds to an environment: ``import minik8s.kubeclient``, ``python -m minik8s.apiserver``.

The packages lie at the top of the repository, where readers find them; this folder links to them. So the same import works in a
checkout and in a wheel (which holds the files themselves), beside projects that have a ``controllers`` or a ``cli`` of their own.
"""

import sys

from minik8s.compat import RenameFinder

sys.meta_path.insert(0, RenameFinder())
