"""Our responses to a few thousand requests match a real kube-apiserver's."""

from tests.apiserver.upstream.answers import ask
from tests.apiserver.upstream.golden import all_questions, compare, difference, needless


def test_every_request_is_answered_as_by_a_real_api_server() -> None:
    wrong = compare(ask(all_questions()))
    shown = [f"{q.about}: {q.name}\n{difference(wanted, got)}" for q, wanted, got in wrong]
    assert not shown, f"{len(shown)} answers differ:\n" + "\n".join(shown[:50])


def test_every_listed_difference_from_upstream_still_applies() -> None:
    assert not needless()
