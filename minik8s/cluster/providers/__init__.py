"""The ways to run a plan: under the supervisor, as static pods, or as Compose services."""
