"""Query options are converted as Go converts them."""

from urllib.parse import parse_qsl

import pytest

from minik8s.apimachinery.errors import StatusError
from minik8s.apiserver.handlers.queryoptions import ListOptions, PodStreamOptions, WatchOptions
from minik8s.apiserver.request import Request


def request(query):
    return Request({"method": "GET", "path": "/", "query_string": query.encode("latin-1"), "headers": []}, None, None)


@pytest.mark.parametrize(
    ("query", "value"),
    [("", None), ("sendInitialEvents", True), ("sendInitialEvents=no", True), ("sendInitialEvents=False", False)],
)
def test_a_boolean_is_true_unless_it_is_0_or_false(query, value):
    assert WatchOptions.from_request(request(query)).send_initial_events is value


@pytest.mark.parametrize("value", ["x", "1.5", str(1 << 63)])
def test_an_invalid_integer_raises_upstreams_400(value):
    with pytest.raises(StatusError, match=f'strconv.ParseInt: parsing "{value}"') as raised:
        ListOptions.from_request(request(f"limit={value}"))
    assert raised.value.code == 400


def test_a_repeated_parameter_keeps_its_first_value_unless_it_is_a_list():
    options = PodStreamOptions.from_request(request("container=a&container=b&command=ls&command=-l&ports=1,2&ports=3"))
    assert (options.container, options.command, options.each_port) == ("a", ("ls", "-l"), ["1", "2", "3"])


@pytest.mark.parametrize("query", ["a", "a=&&=b", "a=b=c;d", "a+b=%20%2B+", "a=%ff%&%zz=\xe4%C3%A4"])
def test_query_is_split_like_the_standard_library_does(query):
    assert request(query).query == dict(parse_qsl(query, keep_blank_values=True))
