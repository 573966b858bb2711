"""Which wrong runs an ignored change explains."""

from types import SimpleNamespace

import pytest

from minik8s.operatorcheck.editsearch import EditSearch
from minik8s.operatorcheck.steps import Change, Step, Target
from tests.operatorcheck.states import IMAGE, A, from_a, judged, workload


@pytest.mark.parametrize(
    ("sample", "path", "wrong_after_step", "is_explained"),
    [
        ("a", IMAGE.path, 2, True),
        ("a", IMAGE.path, 1, False),
        ("other", IMAGE.path, 2, False),
        ("a", ("spec", "size"), 2, False),
    ],
)
def test_an_ignored_change_explains_only_a_run_that_had_made_it(sample, path, wrong_after_step, is_explained):
    update = Change("update", Target("Widget", sample), edit=IMAGE._replace(path=path))
    plan = SimpleNamespace(steps=[Step("create", []), Step("update", [update])], settle=1)
    search = EditSearch(SimpleNamespace(plan=plan), SimpleNamespace(quiet=max), {}, timeout=1)
    search._lags.append(judged([workload("b"), *A[1:]], A))
    run = SimpleNamespace(step=wrong_after_step, differences=from_a(workload("b"), *A[1:], value="a"))
    assert search.explains(run) == is_explained
