"""Types of API objects and their parts for editors and mypy, such as ``v1.Pod`` and ``v1.ContainerStatus``.

Those tools read the TypedDicts in ``v1.pyi``, which ``schema/typeddicts.py`` generates. At run time each is ``dict``.
"""


def __getattr__(name: str) -> type:
    if name.startswith("_"):
        raise AttributeError(name)
    globals()[name] = dict  # the next annotation finds it without this call
    return dict
