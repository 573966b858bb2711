"""Commands that look at objects, and take them away."""

from minik8s.cli.table.row import (
    ALL,
    DRY_RUN,
    EVERYWHERE,
    FIELDS,
    FILES,
    OUTPUT,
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
        "Display one or many resources",
        "TYPE[.VERSION][.GROUP][/NAME] [NAME...] [-l label]",
        f"""
        {FILES}{SELECTOR}{FIELDS}{EVERYWHERE}{OUTPUT}
        --chunk-size=500: page size of large lists
        --ignore-not-found=false: a missing object is no failure
        -L, --label-columns=[,]: these labels as columns
        --no-headers=false: no header line
        --output-watch-events=false: say ADDED, MODIFIED or DELETED with each change
        --raw='': the answer to a GET of this path, as it comes
        --server-print=true: the columns that the server draws (false: names and ages)
        --show-kind=false: names as type/name
        --show-labels=false: labels as the last column
        --sort-by='': order by this JSONPath, such as .metadata.creationTimestamp
        --subresource='': this part, such as status or scale
        -w, --watch=false: after listing, print every change
        --watch-only=false: print changes only
        """,
        """
        mk8s get pods -o wide
        mk8s get deploy,svc -n shop -l app=web
        mk8s get pod web-0 -o jsonpath='{.status.podIP}'
        mk8s get pods -A --watch
        """,
    ),
    Command(
        "delete",
        "cmd.delete:delete",
        "Delete resources by file names, stdin, resources and names, or by resources and label selector",
        "([-f FILENAME] | TYPE [(NAME | -l label | --all)])",
        f"""
        {FILES}{SELECTOR}{FIELDS}{EVERYWHERE}{ALL}{DRY_RUN}
        --cascade='background': what becomes of dependents: background, orphan or foreground
        --force=false: with --grace-period=0: do not wait for the node's word
        --grace-period=-1: seconds to end gracefully (-1: as the pod says)
        --ignore-not-found=false: what is gone already is no failure
        -i, --interactive=false: ask first
        --now=false: the same as --grace-period=1
        -o, --output='': name: print type/name only
        --raw='': send a DELETE to this path
        --timeout=0s: longest wait, such as 30s (0: a week)
        --wait=true: until the objects are gone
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
        "Edit a resource on the server",
        "(RESOURCE/NAME | -f FILENAME)",
        f"""
        {FILES}{OUTPUT}{VALIDATE}{SAVE_CONFIG}{WINDOWS}{manager("kubectl-edit")}
        --output-patch=false: show the patch that was sent
        --subresource='': this part, such as status
        """,
        "KUBE_EDITOR=nano mk8s edit deployment/web",
    ),
    Command(
        "explain",
        "cmd.explain:explain",
        "Get documentation for a resource",
        "TYPE [--recursive=FALSE|TRUE] [--api-version=api-version-group]",
        """
        --api-version='': of this version, such as apps/v1
        --output='plaintext': plaintext is what there is
        --recursive=false: all fields of fields too, names only
        """,
        "mk8s explain pods.spec.containers",
    ),
)
