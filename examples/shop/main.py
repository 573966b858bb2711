"""A FastAPI service. docs/user/images.md builds it into a cluster, runs it and tests it."""

from fastapi import FastAPI

app = FastAPI()


@app.get("/")
def greet() -> dict[str, str]:
    return {"message": "Hello from the shop"}
