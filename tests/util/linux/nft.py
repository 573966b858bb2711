"""Compares our netlink messages with the program ``nft``."""

import difflib
import subprocess
from concurrent.futures import ThreadPoolExecutor

from minik8s.util.linux import syscalls
from minik8s.util.linux.nftcommands import Ruleset


def in_new_network(action):
    def run():
        syscalls.unshare(syscalls.CLONE_NEWNET)
        return action()

    with ThreadPoolExecutor(1) as thread:
        return thread.submit(run).result()


def listing():
    return subprocess.run(["nft", "list", "ruleset"], check=True, stdout=subprocess.PIPE, text=True).stdout


def assert_same_as_nft(commands):
    """Assert that the commands leave the same ruleset, whether we send them or ``nft`` reads their text."""

    def by_us():
        with Ruleset() as ruleset:
            ruleset.apply([commands])
        return listing()

    def by_nft():
        subprocess.run(["nft", "-f", "-"], input="".join(f"{each.text}\n" for each in commands), check=True, text=True)
        return listing()

    theirs, ours = (in_new_network(write).splitlines() for write in (by_nft, by_us))
    assert ours == theirs, "\n".join(difflib.unified_diff(theirs, ours, "nft", "ours"))
