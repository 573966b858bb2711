"""The operations behind the commands that manage a cluster. Start at :mod:`.lifecycle.up`.

One that changes the cluster chooses a list of phases from the spec, and hands it to the runner. Each layer imports
only those that follow it here:

- :mod:`.recovery`, :mod:`.lifecycle` and :mod:`.nodes` are the operations.
- :mod:`.phases` has the phases that they share, and :mod:`.health` and :mod:`.probe` say whether a cluster works.
- :mod:`.store` reads and mends its data.
- :mod:`.workflow` has the runner and the journal.
"""

from minik8s import require_python_3_14

require_python_3_14(__name__, "orjson")
