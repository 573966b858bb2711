"""The program for the shared layers. Its argument is ``show``, ``prune``, ``trim`` or ``migrate``."""

import argparse
import sys

from minik8s.images import imagecache
from minik8s.kubelet.cri.native.imagestore import migrations
from minik8s.kubelet.cri.native.imagestore.cache import CachedLayer, existing, size_limit
from minik8s.kubelet.cri.shim import private
from minik8s.util.formats.sizes import megabytes


def _summary(entries: list[CachedLayer]) -> str:
    return f"{len(entries)} ({megabytes(sum(entry.size for entry in entries))})"


def _run(verb: str) -> None:
    directory = imagecache.layer_directory()
    if directory is None:
        raise imagecache.CacheError(f"the image cache is turned off: unset {imagecache.VARIABLE}, or name a directory")
    if verb == "prune":
        print(f"freed {megabytes(sum(cache.prune() for cache in existing()))}")
        migrations.remove_remains()
        for listing in directory.glob(f"{private.FILE_PREFIX}*"):
            listing.unlink(missing_ok=True)
    elif verb == "migrate":
        migrations.migrate()
    elif verb == "trim":
        for cache in existing():
            cache.trim(size_limit())
    else:
        limit = size_limit()
        entries = []
        unneeded = []
        for cache in existing():
            needed = cache.needed()
            entries += cache.entries()
            unneeded += [entry for entry in cache.entries() if entry.directory.name not in needed]
        print(f"directory: {directory}")
        print(f"layers:    {_summary(entries)}")
        print(f"unneeded:  {_summary(unneeded)}")
        print(f"limit:     {megabytes(limit)}")


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("verb", choices=("show", "prune", "trim", "migrate"))
    try:
        _run(parser.parse_args().verb)
    except (imagecache.CacheError, OSError) as error:
        print(f"error: {error}", file=sys.stderr)
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
