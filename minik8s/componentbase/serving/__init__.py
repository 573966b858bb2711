"""How a component serves HTTP with uvicorn's protocol."""
