"""``./mk8s test``, which checks and tests this project. The fixtures for users' tests are in :mod:`minik8s.testing`.

``command`` runs the checks and pytest, and ``prerequisites`` installs the programs that the tests need.
``coverage`` measures what they execute.
"""
