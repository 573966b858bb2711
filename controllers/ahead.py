"""Imports the default controllers, so that a supervisor can preload them while the API server is still starting."""

from minik8s.controllers.registry import selected

LOOPS = [entry.load() for entry in selected(["*"])]
