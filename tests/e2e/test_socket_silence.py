"""The rows of :mod:`.socket_table` that wait for minutes. They run side by side."""

import pytest

from tests.e2e import socket_table, socket_ways

pytestmark = [*socket_ways.MARKS, pytest.mark.timeout(1800)]


@pytest.mark.parametrize("deployment", socket_ways.DEPLOYMENTS)
def test_long_waits_end_as_on_the_machine(deployment, tmp_path):
    with socket_ways.site(deployment, tmp_path) as site:
        site.check(socket_table.SLOW)
