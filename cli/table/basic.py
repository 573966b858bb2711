"""Declares the flags and help of ``get``, ``delete``, ``edit`` and ``explain``."""

from minik8s.cli.table.row import (
    ALL,
    ALL_NAMESPACES,
    DRY_RUN,
    FIELDS,
    FILES,
    OUTPUT,
    RECORD,
    SAVE_CONFIG,
    SELECTOR,
    VALIDATE,
    WINDOWS,
    Command,
    manager,
)

INTERMEDIATE = (
    Command(
        "get",
        "cmd.get:get",
        "List objects, or print them in full",
        "TYPE[.VERSION][.GROUP][/NAME] [NAME...] [-l label]",
        f"""
        {FILES}{SELECTOR}{FIELDS}{ALL_NAMESPACES}{OUTPUT}
        --chunk-size=500: fetch lists in pages of this many objects (0: no paging)
        --ignore-not-found=false: do not fail if an object does not exist
        -L, --label-columns=[,]: add a column for each of these labels
        --no-headers=false: omit the header line
        --output-watch-events=false: with --watch: show ADDED, MODIFIED or DELETED for each change
        --raw='': send a GET request to this API path and print the response unchanged
        --server-print=true: use the server's table columns (false: only name and age)
        --show-kind=false: print names as type/name
        --show-labels=false: add a last column with all labels
        --sort-by='': sort by this JSONPath, such as .metadata.creationTimestamp
        --subresource='': operate on this subresource, such as status or scale
        -w, --watch=false: after listing, print every change
        --watch-only=false: print changes without listing first
        """,
        """
        mk8s get pods -n shop -o wide
        mk8s get deploy,svc -n shop -l app=web
        mk8s get pod web-0 -o jsonpath='{.status.podIP}'
        mk8s get pods -A --watch
        """,
    ),
    Command(
        "delete",
        "cmd.delete:delete",
        "Remove objects selected by name, label or manifest",
        "([-f FILENAME] | TYPE [(NAME | -l label | --all)])",
        f"""
        {FILES}{SELECTOR}{FIELDS}{ALL_NAMESPACES}{ALL}{DRY_RUN}
        --cascade='background': how to delete dependents: background, foreground or orphan
        --force=false: remove objects at once, without waiting for the kubelet to confirm
        --grace-period=-1: seconds allowed for graceful termination (-1: the pod's own setting)
        --ignore-not-found=false: do not fail if an object does not exist
        -i, --interactive=false: list the objects and ask for confirmation first
        --now=false: the same as --grace-period=1
        -o, --output='': set to name to print only type/name
        --raw='': send a DELETE request to this API path
        --timeout=0s: how long to wait for the removal, such as 30s (0: no limit)
        --wait=true: wait until the objects have been removed
        """,
        """
        mk8s delete pod web-0 --now
        mk8s delete deploy,svc -l app=web
        mk8s delete -f web.yaml --cascade=foreground
        """,
    ),
    Command(
        "edit",
        "cmd.edit:edit",
        "Change a live object in your editor",
        "(RESOURCE/NAME | TYPE | -f FILENAME)",
        f"""
        {FILES}{OUTPUT}{VALIDATE}{SAVE_CONFIG}{WINDOWS}{RECORD}{manager("kubectl-edit")}
        --output-patch=false: print the patch that is sent
        --subresource='': edit this subresource, such as status
        """,
        "KUBE_EDITOR=nano mk8s edit deployment/web",
    ),
    Command(
        "explain",
        "cmd.explain:explain",
        "Describe the fields of a resource type",
        "TYPE [--recursive=FALSE|TRUE] [--api-version=api-version-group]",
        """
        --api-version='': use this API version, such as apps/v1
        -o, --output='plaintext': output format; only plaintext is supported
        --recursive=false: list all nested fields, without their descriptions
        """,
        "mk8s explain deployment.spec.strategy",
    ),
)
