"""Measures how each component's cost grows with the work. :mod:`.rows` has the jobs, and ``__main__`` the method."""
