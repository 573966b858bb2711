"""Generated comparisons: a seeded generator drives upstream's components and ours with the same script.

    python -m tests.comparisons NAME --real DIR [--seed N] [--seeds N] [--parallel N]
    python -m tests.comparisons NAME --real DIR --replay FILE

``DIR`` holds upstream's binaries. They are not a part of the default suite, which tests only the engine.

A comparison is a module ``NAME.py`` here whose ``COMPARISON`` is a :class:`.comparison.Comparison`: a generator, two
targets and a normalizer. :mod:`.engine` runs its seeds, and :mod:`.shrinker` shortens each script that shows a difference.
"""
