"""The two ways in which the built-in builder fails: the input is invalid, or it needs the real kustomize."""

from collections.abc import Iterator
from contextlib import contextmanager

from minik8s.util.formats.reader import ReadError


class BuildError(Exception):
    """The kustomization cannot be built."""


class Unsupported(BuildError):
    """kustomize may build this, but the built-in builder cannot promise the same result."""

    def __init__(self, feature: str) -> None:
        super().__init__(
            f"the built-in kustomize does not support {feature}; put kubectl (https://kubernetes.io/docs/tasks/tools/) "
            "or kustomize on the PATH, and mk8s builds with it"
        )


@contextmanager
def within(place: object) -> Iterator[None]:
    """Prefix the message of any error raised in the block with a file, field or object name."""
    try:
        yield
    except BuildError as error:
        error.args = (f"{place}: {error}",)
        raise
    except ReadError as error:
        raise BuildError(f"{place}: {error}") from None
