"""The operator's loop in docs/user/testing.md works as written for a plain user."""

import pytest

from minik8s.checkout import ROOT
from tests.docs.output import examples
from tests.docs.project import project

pytestmark = [
    pytest.mark.root,
    pytest.mark.cluster,
    pytest.mark.long,
    pytest.mark.binary("busybox", "buildah", "docker-registry"),
]


def test_an_operator_is_run_debugged_pushed_and_deployed():
    page = (ROOT / "docs/user/testing.md").read_text()
    blocks = examples(page.partition("\n## Develop an operator\n")[2].partition("\n## ")[0])
    assert blocks
    with project("buildah", example="labeler") as user:
        for block in blocks:
            output = user.run(block.commands)
            assert not block.missing(output), output
