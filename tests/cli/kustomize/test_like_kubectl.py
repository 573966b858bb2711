"""The built-in builder against ``kubectl kustomize`` on random kustomizations.

For a longer run: ``MK8S_KUSTOMIZE_SEEDS=1000 pytest tests/cli/kustomize/test_like_kubectl.py``.
"""

import os
import subprocess

import pytest

from minik8s.cli.kustomize import builder
from minik8s.cli.util.errors import CliError
from tests.cli.kustomize.conftest import KUBECTL, as_text, kubectl_builds, write
from tests.cli.kustomize.generate import damaged, generate

SEEDS = int(os.environ.get("MK8S_KUSTOMIZE_SEEDS", 24))


def has_stricter_json_patch(folder):
    """Debian builds kubectl with a JSON patch library that refuses missing keys, which upstream's build accepts."""
    done = subprocess.run([KUBECTL, "kustomize", folder], capture_output=True, text=True, timeout=120, check=False)
    return ": missing value" in done.stderr


@pytest.mark.binary("kubectl")
@pytest.mark.parametrize("first", range(0, SEEDS, 12))
def test_random_kustomizations_give_kubectls_objects_in_its_order(tmp_path, first):
    compared = 0
    for seed in range(first, first + 12):
        folder = write(tmp_path / str(seed), generate(seed)) / "overlay"
        expected = kubectl_builds(folder)
        try:
            built = builder.build(str(folder))
        except CliError as error:
            if expected is not None and "does not support" not in str(error):
                pytest.fail(f"seed {seed}: kubectl builds what the built-in builder calls invalid: {error}")
        else:
            if expected is None and has_stricter_json_patch(folder):
                continue
            assert as_text(built) == as_text(expected), f"seed {seed}"
            compared += 1
    assert compared >= 4, "too few of the cases can be built"


def test_damaged_kustomizations_are_built_or_refused_without_a_traceback(tmp_path):
    refusals = []
    for seed in range(SEEDS * 2):
        folder = write(tmp_path / str(seed), damaged(seed)) / "overlay"
        try:
            builder.build(str(folder))
        except CliError as error:
            refusals.append(str(error))
    assert refusals
    assert [text for text in refusals if not text.startswith(str(tmp_path))] == []
