"""``./mk8s test``, which checks and tests this project. The fixtures for users' tests are in :mod:`minik8s.testing`.

``command`` runs the checks and pytest, for the options in ``cli/local/selftest.py``. ``prerequisites`` installs the
programs that the tests need, and ``pinned`` fetches known versions of some. ``coverage`` measures what they execute.
"""
