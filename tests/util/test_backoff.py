from itertools import islice

from minik8s.util.backoff import Backoff


def test_delays_double_up_to_the_cap():
    assert list(islice(Backoff(1, cap=5).delays(), 5)) == [1, 2, 4, 5, 5]


def test_delay_stays_at_the_cap_after_very_many_failures():
    assert Backoff(0.005, cap=1000).delay(10**6) == 1000


def test_jitter_only_lengthens_a_delay():
    delays = {Backoff(2, jitter=0.5).delay(0) for _ in range(100)}
    assert len(delays) > 1
    assert all(2 <= delay <= 3 for delay in delays)
