"""What ``auth reconcile`` grants and takes away."""

import pytest

from minik8s.cli.cmd.auth_reconcile import plan, uncovered


def aggregating(*labels):
    selectors = [{"matchLabels": {label: "true"}} for label in labels]
    return {"metadata": {"name": "role"}, "aggregationRule": {"clusterRoleSelectors": selectors}}


@pytest.mark.parametrize(("remove", "labels"), [(False, "abc"), (True, "bc")])
def test_selectors_of_an_aggregated_role_are_removed_only_on_request(remove, labels):
    written, operation, _, _ = plan(aggregating("b", "c"), aggregating("a", "b"), "rules", remove=remove)
    assert (written, operation) == (aggregating(*labels), "update")


def test_a_wildcard_covers_only_the_urls_below_it():
    def reading(*urls):
        return [{"verbs": ["get"], "nonResourceURLs": list(urls)}]

    assert uncovered(reading("/logs/*", "/livez"), reading("/logs/a", "/livez", "/livez/a")) == reading("/livez/a")
