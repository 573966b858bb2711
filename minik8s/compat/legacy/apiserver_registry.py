"""Released functions of the API server's registry, admission and OpenAPI packages that minik8s no longer uses."""

from minik8s.apiserver.openapi.operations import load_descriptions


def describe_parameters() -> dict[str, dict[str, str]]:
    """Return the descriptions of query parameters, as action -> parameter -> text."""
    return load_descriptions()
