# What .ci/run and .ci/repeat share. Each defines a function `step NAME`.
# shellcheck shell=bash

# shards RUN: print the names of the shards that tests/shards.txt gives to a run.
shards() { sed -n "s/^\[$1: \([^]]*\)\].*/\1/p" tests/shards.txt | sort -u; }

# parse KNOWN ARGUMENT...: set `steps` to the leading names, which must be among KNOWN, and `options` to the rest.
parse() {
    local known=$1
    shift
    steps=()
    while [ $# -gt 0 ] && [[ $1 != -* ]]; do
        if [[ " ${known//$'\n'/ } " != *" $1 "* ]]; then
            echo "usage: $0 [STEP...] [PYTEST OPTION...], with the steps: ${known//$'\n'/ }" >&2
            exit 2
        fi
        steps+=("$1")
        shift
    done
    # shellcheck disable=SC2034  # for the caller's `step`
    options=("$@")
}

# Stops the running step, and lets it clean up.
stop() {
    [ -z "${running-}" ] || kill -- "-$running" 2>/dev/null || true
    wait
}

# run_steps NAME...: run each step, also after a failure, and fail if one did.
run_steps() {
    if [ "$(id -u)" != 0 ]; then
        echo "error: $0 installs packages and starts engines, so it needs root" >&2
        exit 2
    fi
    # Prefer the machine's Python for .venv: a version manager's is in root's home, and plain users cannot run it.
    PATH=/usr/local/bin:/usr/bin:$PATH MK8S_EXTRA=dev ./mk8s --help >/dev/null
    .venv/bin/python -c 'from tests.runner.prerequisites import SUITE, ensure; exit(ensure(SUITE) or 0)'

    local name began code failed=0 results=()
    trap stop EXIT
    for name in "$@"; do
        began=$SECONDS
        code=0
        set -m  # a process group of its own
        step "$name" </dev/null &
        running=$!
        set +m
        wait "$running" || code=$?
        running=
        [ "$code" = 0 ] || failed=1
        results+=("$0: $name: exit code $code after $((SECONDS - began)) s")
        echo "${results[-1]}"
    done
    printf '\n'
    printf '%s\n' "${results[@]}" "$0: $SECONDS s in all"
    return "$failed"
}
