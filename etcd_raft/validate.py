"""Exits with an error if a member could not start with these flags. It starts nothing."""

import sys

from minik8s.etcd_raft.server.config import from_flags
from minik8s.etcd_raft.server.flags import FlagError

if __name__ == "__main__":
    try:
        from_flags(sys.argv[1:])
    except FlagError as error:
        sys.exit(str(error))
