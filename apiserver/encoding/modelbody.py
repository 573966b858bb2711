"""Decodes the request bodies of the ``/debug`` endpoints, which are pydantic models and not API objects."""

from typing import TypeVar

from pydantic import BaseModel, ValidationError

from minik8s.apimachinery.errors import bad_request

_Model = TypeVar("_Model", bound=BaseModel)


def parse(model: type[_Model], body: bytes) -> _Model:
    """Decode a JSON request body. Raises 400 with the first validation error."""
    try:
        return model.model_validate_json(body)
    except ValidationError as error:
        first = error.errors(include_url=False)[0]
        location = ".".join(map(str, first["loc"]))[:200] or "body"
        raise bad_request(f"{location}: {first['msg']}") from None
