"""Tries a packet filter's program in a throw-away network namespace."""

import os
from concurrent.futures import ThreadPoolExecutor

from minik8s.util.host import programs
from minik8s.util.linux import syscalls


def add_rules(command: list[str], rules: bytes) -> str:
    """Run ``command`` with ``rules`` as its input. Return the first line of its error, or an empty string."""
    with ThreadPoolExecutor(1) as thread:  # the namespace ends with the thread
        return thread.submit(_run_in_new_namespace, command, rules).result()


def _run_in_new_namespace(command: list[str], rules: bytes) -> str:
    try:
        syscalls.unshare(syscalls.CLONE_NEWNET)
    except OSError:  # not root
        command = ["unshare", "--user", "--map-root-user", "--net", *command]
    try:
        # iptables-legacy has one lock for all namespaces, in a file that only root may open.
        result = programs.run(command, stdin=rules, env={**os.environ, "XTABLES_LOCKFILE": os.devnull})
    except OSError as failure:
        return f"{command[0]}: {failure.strerror}"
    return (result.errors.partition("\n")[0] or f"exit code {result.code}") if result.code else ""
