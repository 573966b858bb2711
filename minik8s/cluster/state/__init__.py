"""What is stored about a cluster: its directory, its spec and its pid files. Start at :mod:`.home`."""
