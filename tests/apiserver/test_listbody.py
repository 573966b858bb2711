import pytest

from minik8s.apiserver.encoding.pieces import whole
from minik8s.apiserver.forms import PartialForm, TableForm
from minik8s.apiserver.handlers.listbody import encode_list, indented
from minik8s.apiserver.registry import STRATEGIES
from tests.apiserver.cacher.filled import PODS, Pods


@pytest.mark.parametrize("pretty", [False, True])
async def test_a_list_encoded_in_slices_equals_one_encoded_at_once(pretty):
    cache, metadata = Pods(1000), {"resourceVersion": "7"}
    bodies = [entry.body for entry in cache.entries()]
    table = TableForm(STRATEGIES[PODS], cache.codec, None, "v1", "Metadata")
    for form in (cache.form, PartialForm(cache.codec, None, "v1"), table):
        expected = whole(form.list(bodies, metadata))
        sliced = await encode_list(form, bodies, metadata, pretty=pretty)
        assert whole(sliced) == (indented(expected) if pretty else expected)
