"""The client's JSON changes no value."""

import pytest

from minik8s.util.formats import jsontext


@pytest.mark.parametrize("number", ["nan", "inf"])
def test_a_number_that_json_lacks_is_refused(number):
    with pytest.raises(ValueError, match="not JSON compliant"):
        jsontext.dumps({"ratio": float(number)})


def test_a_value_survives_a_round_trip():
    text = '{"n":18446744073709551617,"s":"é"}'.encode()
    assert jsontext.dumps(jsontext.loads(text)) == text
