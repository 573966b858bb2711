"""A token bucket allows a burst, and then its rate."""

from minik8s.util.tokenbucket import TokenBucket


def drain(bucket, now):
    return sum(bucket.take(now) for _ in range(100))


def test_a_new_bucket_allows_one_burst_whatever_the_clock_shows():
    assert [drain(TokenBucket(3, 1), now) for now in (-5.0, 0.0, 1e9)] == [3, 3, 3]


def test_tokens_return_at_the_rate_up_to_the_burst():
    bucket = TokenBucket(5, 2)
    assert [drain(bucket, now) for now in (0, 0.25, 0.5, 2, 1000)] == [5, 0, 1, 3, 5]


def test_a_clock_that_is_set_back_neither_adds_nor_removes_tokens():
    bucket = TokenBucket(5, 1)
    assert bucket.take(1000)
    assert [drain(bucket, now) for now in (10, 12)] == [4, 2]


def test_a_bucket_is_full_again_when_its_tokens_have_returned():
    bucket = TokenBucket(5, 0.5)
    assert bucket.take(0)
    assert [bucket.is_full(now) for now in (0, 1.9, 2)] == [False, False, True]
