"""One life of a cluster, from the previous release to its purge, on every deployment.

``test_journey.py`` has the steps, ``deployments.py`` the manual's commands for each, and ``application.py`` what runs.
"""

import pytest

pytest.register_assert_rewrite("tests.e2e.journey.deployments", "tests.e2e.journey.machine")
