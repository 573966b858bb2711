"""Types of pods, nodes and workloads for editors and mypy, such as ``v1.Pod``.

Those tools read the TypedDicts in ``v1.pyi``, which ``schema/_typeddicts.py`` generates. At run time each is ``dict``.
"""


def __getattr__(name: str) -> type:
    if name.startswith("_"):
        raise AttributeError(name)
    return dict
