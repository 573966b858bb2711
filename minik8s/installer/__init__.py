"""Creates the environment of ``./mk8s`` with the standard library and uv. Read :mod:`.environment` first."""
