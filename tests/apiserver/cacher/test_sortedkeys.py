import random

from minik8s.apiserver.cacher import sortedkeys


def test_ranges_agree_with_a_sorted_set(monkeypatch):
    monkeypatch.setattr(sortedkeys, "_MAX_CHUNK", 4)
    rng, keys, model = random.Random(1), sortedkeys.SortedKeys(), set()
    for step in range(3000):
        key, start, stop = (f"{rng.randrange(80):02}" for _ in range(3))
        adding = rng.random() < (0.7 if step % 1000 < 500 else 0.05)
        for one in (keys, model):
            (one.add if adding else one.discard)(key)
        stop, limit = rng.choice((stop, "")), rng.randrange(1, 40)
        expected = sorted(k for k in model if start <= k and (not stop or k < stop))
        assert (keys.take(start, stop, limit), keys.count(start, stop)) == (expected[:limit], len(expected))
        assert bool(keys) == bool(model)
