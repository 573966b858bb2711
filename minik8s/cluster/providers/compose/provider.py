"""The provider whose components are the services of ``docker-compose.yml``.

It needs only the engine's socket and the published ports, so it works on a Mac and in the ``admin`` container. What
takes the engine's kernel is done through ``admin``, which sees the processes of the engine's host.
"""

from minik8s.cluster.providers.compose.parts.advice import ComposeAdvice
from minik8s.cluster.providers.compose.parts.changes import ComposeChanges
from minik8s.cluster.providers.compose.parts.data import ComposeData
from minik8s.cluster.providers.compose.parts.start import ComposeStart
from minik8s.cluster.providers.compose.parts.stop import ComposeStop


class ComposeProvider(ComposeStart, ComposeStop, ComposeChanges, ComposeData, ComposeAdvice):
    """Runs the project that ``mk8s up`` writes in the cluster's directory or, without a ``spec``, that of the clone."""
