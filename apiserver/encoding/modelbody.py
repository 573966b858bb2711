"""Decodes the request bodies of the ``/debug`` endpoints, which are pydantic models and not API objects."""

from pydantic import BaseModel, ValidationError

from minik8s.apimachinery.errors import bad_request


def parse[Model: BaseModel](model: type[Model], body: bytes) -> Model:
    """Decode a JSON request body. Raises 400 with the first validation error."""
    try:
        return model.model_validate_json(body)
    except ValidationError as error:
        first = error.errors(include_url=False)[0]
        location = ".".join(map(str, first["loc"]))[:200] or "body"
        raise bad_request(f"{location}: {first['msg']}") from None
