"""The cluster of ``docker-compose.yml``, and the helper programs that its services run."""
