"""The program behind ``mk8s image cache`` and ``prune``. Its argument is ``show``, ``prune`` or ``trim``."""

import argparse
import sys

from minik8s.componentbase.host import imagecache
from minik8s.kubelet.cri.native.imagestore.cache import CachedLayer, LayerCache, size_limit


def _megabytes(size: int) -> str:
    return f"{size / 1e6:.1f} MB"


def _summary(entries: list[CachedLayer]) -> str:
    return f"{len(entries)} ({_megabytes(sum(entry.size for entry in entries))})"


def _run(verb: str) -> None:
    directory = imagecache.location()
    if directory is None:
        raise imagecache.CacheError(f"the image cache is turned off: unset {imagecache.VARIABLE}, or name a directory")
    cache = LayerCache(directory)
    if verb == "prune":
        print(f"freed {_megabytes(cache.prune())}")
    elif verb == "trim":
        (directory / imagecache.OVER_LIMIT).unlink(missing_ok=True)
        cache.trim(size_limit())
    else:
        limit = size_limit()
        entries = cache.entries()
        needed = cache.needed()
        print(f"directory: {directory}")
        print(f"layers:    {_summary(entries)}")
        print(f"unneeded:  {_summary([entry for entry in entries if entry.directory.name not in needed])}")
        print(f"limit:     {_megabytes(limit)}")


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("verb", choices=("show", "prune", "trim"))
    try:
        _run(parser.parse_args().verb)
    except (imagecache.CacheError, OSError) as error:
        print(f"error: {error}", file=sys.stderr)
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
