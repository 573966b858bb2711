"""Commands that change what is there: rollouts, sizes, whole objects and parts of them."""

from minik8s.cli.table.row import (
    ALL,
    DELETION,
    DRY_RUN,
    EVERYWHERE,
    FIELDS,
    FILES,
    LOCAL,
    OUTPUT,
    SAVE_CONFIG,
    SELECTOR,
    UNCHANGED,
    VALIDATE,
    WINDOWS,
    Command,
    manager,
)

_TARGET = "(TYPE NAME | TYPE/NAME)"
_ROLLED = FILES + SELECTOR + OUTPUT + manager("kubectl-rollout")

DEPLOY = (
    Command("rollout", "", "Manage the rollout of a resource"),
    Command(
        "rollout history",
        "cmd.rollout:history",
        "View rollout history",
        _TARGET,
        f"{FILES}{SELECTOR}{OUTPUT}\n--revision=0: this revision in detail",
        "mk8s rollout history deployment/web --revision 2",
    ),
    Command("rollout pause", "cmd.rollout:pause", "Mark the provided resource as paused", _TARGET, _ROLLED),
    Command("rollout restart", "cmd.rollout:restart", "Restart a resource", _TARGET, _ROLLED),
    Command("rollout resume", "cmd.rollout:resume", "Resume a paused resource", _TARGET, _ROLLED),
    Command(
        "rollout status",
        "cmd.rollout:status",
        "Show the status of the rollout",
        _TARGET,
        f"""
        {FILES}{SELECTOR}
        --revision=0: fail when another revision takes the place of this one
        --timeout=0s: give up after this long, such as 60s (0: never)
        -w, --watch=true: wait for the end
        """,
        "mk8s rollout status deployment/web --timeout 60s",
    ),
    Command(
        "rollout undo",
        "cmd.rollout:undo",
        "Undo a previous rollout",
        _TARGET,
        f"{FILES}{SELECTOR}{OUTPUT}{DRY_RUN}\n--to-revision=0: to this revision (0: the one before)",
        "mk8s rollout undo deployment/web --to-revision 1",
    ),
    Command(
        "autoscale",
        "cmd.run:autoscale",
        "Auto-scale a deployment, replica set, stateful set, or replication controller",
        "(-f FILENAME | TYPE NAME | TYPE/NAME) [--min=MINPODS] --max=MAXPODS [--cpu-percent=CPU]",
        f"""
        {FILES}{OUTPUT}{DRY_RUN}{SAVE_CONFIG}{manager("kubectl-autoscale")}
        --cpu-percent=-1: the share of the requested CPU that is aimed at
        --max=-1: at most so many pods
        --min=-1: at least so many pods
        --name='': name of the autoscaler (default: the object's)
        """,
        "mk8s autoscale deployment web --min=2 --max=5 --cpu-percent=80",
    ),
    Command(
        "scale",
        "cmd.label:scale",
        "Set a new size for a deployment, replica set, or replication controller",
        "--replicas=COUNT (-f FILENAME | TYPE NAME)",
        f"""
        {FILES}{SELECTOR}{ALL}{OUTPUT}{DRY_RUN}{UNCHANGED}
        --current-replicas=-1: only when this is the current size
        --replicas=0: the new desired number of replicas
        --timeout=0s: wait so long for that many (0: do not wait)
        """,
        """
        mk8s scale deployment/web --replicas=3
        mk8s scale deploy web --current-replicas=2 --replicas=5
        """,
    ),
)

ADVANCED = (
    Command(
        "apply",
        "cmd.apply:apply",
        "Apply a configuration to a resource by file name or stdin",
        "(-f FILENAME | -k DIRECTORY)",
        f"""
        {FILES}{SELECTOR}{ALL}{OUTPUT}{DRY_RUN}{VALIDATE}{DELETION}{manager("kubectl-client-side-apply")}
        --force-conflicts=false: server-side: take over fields that others own
        --openapi-patch=true: merge lists by the schema of their kind (false changes nothing: the kinds have one schema)
        --overwrite=true: where somebody else has changed a field, the file's value counts (false: that is an error)
        --prune=false: delete what an earlier apply made and the files no longer name; with -l or --all
        --prune-allowlist=[]: look for it among these kinds only: group/version/kind
        --server-side=false: merge on the server, with field ownership
        --subresource='': server-side: this part, such as status
        """,
        """
        mk8s apply -f web.yaml
        cat web.yaml | mk8s apply -f -
        mk8s apply -f manifests/ -R --server-side
        mk8s apply -f manifests/ --prune -l app=web
        """,
    ),
    Command(
        "apply view-last-applied",
        "cmd.last_applied:view",
        "View the latest last-applied-configuration annotations of a resource/object",
        "(TYPE [NAME | -l label] | TYPE/NAME | -f FILENAME)",
        f"{FILES}{SELECTOR}{ALL}\n-o, --output='yaml': yaml or json",
    ),
    Command(
        "apply set-last-applied",
        "cmd.last_applied:set_",
        "Set the last-applied-configuration annotation on a live object to match the contents of a file",
        "-f FILENAME",
        f"""
        {OUTPUT}{DRY_RUN}
        --create-annotation=false: where there is none, too
        -f, --filename=[,]: files, directories, URLs or - (standard input) that hold the objects
        """,
    ),
    Command(
        "apply edit-last-applied",
        "cmd.last_applied:edit",
        "Edit latest last-applied-configuration annotations of a resource/object",
        "(RESOURCE/NAME | -f FILENAME)",
        f"{FILES}{OUTPUT}{VALIDATE}{WINDOWS}{manager('kubectl-client-side-apply')}",
    ),
    Command(
        "patch",
        "cmd.label:patch",
        "Update fields of a resource",
        "(-f FILENAME | TYPE NAME) [-p PATCH|--patch-file FILE]",
        f"""
        {FILES}{OUTPUT}{DRY_RUN}{LOCAL}{manager("kubectl-patch")}
        -p, --patch='': the patch, in JSON or YAML
        --patch-file='': file with the patch
        --subresource='': patch this part, such as status or scale
        --type='strategic': kind of patch: strategic, merge or json
        """,
        """
        mk8s patch deployment web -p '{"spec":{"replicas":2}}'
        mk8s patch pod web-0 --type=json -p '[{"op":"remove","path":"/metadata/labels/x"}]'
        """,
    ),
    Command(
        "wait",
        "cmd.wait:wait",
        "Experimental: Wait for a specific condition on one or many resources",
        "(-f FILENAME | TYPE/NAME | TYPE [(-l label | --all)]) --for=create|delete|condition=NAME|jsonpath='{}'[=value]",
        f"""
        {FILES}{SELECTOR}{FIELDS}{EVERYWHERE}{ALL}{LOCAL}{OUTPUT}
        --for='': condition=NAME[=VALUE], jsonpath='{{...}}'[=VALUE], create or delete
        --timeout=30s: longest wait
        """,
        """
        mk8s wait --for=condition=Ready pod/web-0
        mk8s wait --for=delete pod -l app=web --timeout=60s
        mk8s wait --for=jsonpath='{.status.phase}'=Running pod/web-0
        """,
    ),
    Command(
        "diff",
        "cmd.edit:diff",
        "Diff the live version against a would-be applied version",
        "-f FILENAME",
        f"""
        {FILES}{SELECTOR}{manager("kubectl-client-side-apply")}
        --concurrency=1: accepted; one object follows the other
        --force-conflicts=false: server-side: take over fields that others own
        --prune=false: show what an apply --prune would delete
        --prune-allowlist=[]: look for it among these kinds only: group/version/kind
        --server-side=false: merge on the server, with field ownership
        --show-managed-fields=false: metadata.managedFields too
        """,
        "mk8s diff -f web.yaml",
    ),
    Command(
        "replace",
        "cmd.edit:replace",
        "Replace a resource by file name or stdin",
        "-f FILENAME",
        f"""
        {FILES}{OUTPUT}{DRY_RUN}{VALIDATE}{SAVE_CONFIG}{DELETION}{manager("kubectl-replace")}
        --raw='': PUT the file to this path
        --subresource='': this part, such as status or scale
        """,
        "mk8s get pod web-0 -o yaml | sed 's/nginx:1.26/nginx:1.27/' | mk8s replace -f -",
    ),
    Command(
        "kustomize",
        "kustomize:kustomize",
        "Build a kustomization target from a directory or URL",
        "DIR",
        "-o, --output='': into this file, or files below this folder",
        "mk8s kustomize overlays/dev",
    ),
)
