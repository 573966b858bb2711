"""Flags that were edited in a project's files are validated before a component gets them."""

import json
import re
from unittest.mock import Mock

from minik8s.cluster.progress import Progress
from minik8s.cluster.providers.compose.edits import CommandEdits


def test_edited_flags_are_validated_in_a_container_of_the_service():
    running = ["python", "-m", "minik8s.scheduler"]
    validations = []

    def compose(verb, *_, override="", quiet=False):
        if verb == "config":
            return json.dumps({"services": {"scheduler-0": {"command": [*running, "--v=4"]}}}).encode()
        return validations.append(json.loads(re.search(r"command: (\[.*\])", override)[1]))

    project = Mock(compose=compose, commands=lambda: {"scheduler-0": running})
    edits = CommandEdits(project, {}, Progress(quiet=True), is_clone=False)
    assert edits.find()
    edits.validate()
    assert validations == [["python", "-m", "minik8s.scheduler.validate", "--v=4"]]
