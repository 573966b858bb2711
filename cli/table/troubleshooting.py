"""Commands that look into what runs, and work inside it."""

from minik8s.cli.table.row import CHUNKS, DRY_RUN, EVERYWHERE, FILES, OUTPUT, SELECTOR, Command

TERMINAL = """
    -q, --quiet=false: only what the container prints
    -i, --stdin=false: pass our standard input to the container
    -t, --tty=false: standard input is a terminal
"""

PATIENCE = """
    --pod-running-timeout=1m0s: longest wait for a pod to be there
"""

TROUBLESHOOTING = (
    Command(
        "describe",
        "cmd.describe:describe",
        "Show details of a specific resource or group of resources",
        "(-f FILENAME | TYPE [NAME_PREFIX | -l label] | TYPE/NAME)",
        f"{FILES}{SELECTOR}{EVERYWHERE}{CHUNKS}\n--show-events=true: events too",
        """
        mk8s describe pod web-0
        mk8s describe deploy -l app=web
        mk8s describe nodes
        """,
    ),
    Command(
        "logs",
        "cmd.logs:logs",
        "Print the logs for a container in a pod",
        "[-f] [-p] (POD | TYPE/NAME) [-c CONTAINER]",
        f"""
        {SELECTOR}
        --all-containers=false: every container of the pod
        --all-pods=false: every pod that the object stands for
        -c, --container='': this container
        -f, --follow=false: go on as more is printed
        --ignore-errors=false: with -f: go on when one of several fails
        --insecure-skip-tls-verify-backend=false: trust whoever answers in the kubelet's place
        --limit-bytes=0: at most so many bytes
        --max-log-requests=5: with -f: at most so many logs at once
        --pod-running-timeout=20s: longest wait for a pod to be there
        --prefix=false: each line with its pod and container
        -p, --previous=false: of the instance before the last restart
        --since=0s: only newer than a duration such as 5m
        --since-time='': only after this RFC 3339 time
        --tail=-1: only the last lines (-1: all; 10 with a selector)
        --timestamps=false: each line with its time
        """,
        """
        mk8s logs web-0
        mk8s logs -f deployment/web
        mk8s logs -l app=web --prefix --tail=20
        mk8s logs web-0 -c init --previous
        """,
    ),
    Command(
        "attach",
        "cmd.exec:attach",
        "Attach to a running container",
        "(POD | TYPE/NAME) -c CONTAINER",
        f"-c, --container='': this container\n{TERMINAL}{PATIENCE}",
        "mk8s attach web-0 -i -t",
    ),
    Command(
        "exec",
        "cmd.exec:execute",
        "Execute a command in a container",
        "(POD | TYPE/NAME) [-c CONTAINER] [flags] -- COMMAND [args...]",
        f"""
        {TERMINAL}{PATIENCE}
        -c, --container='': this container
        -f, --filename=[,]: a file that names the object
        """,
        """
        mk8s exec web-0 -- date
        mk8s exec -it deploy/web -- sh
        """,
    ),
    Command(
        "port-forward",
        "cmd.portforward:forward",
        "Forward one or more local ports to a pod",
        "TYPE/NAME [options] [LOCAL_PORT:]REMOTE_PORT [...[LOCAL_PORT_N:]REMOTE_PORT_N]",
        f"{PATIENCE}\n--address=[,]: where to listen (default: localhost)",
        """
        mk8s port-forward pod/web-0 8080:80
        mk8s port-forward service/web 8080:http
        """,
    ),
    Command("auth", "", "Inspect authorization"),
    Command(
        "auth can-i",
        "cmd.auth:can_i",
        "Check whether an action is allowed",
        "VERB [TYPE | TYPE/NAME | NONRESOURCEURL]",
        f"""
        {EVERYWHERE}
        --list=false: everything that is allowed
        --no-headers=false: no header line
        -q, --quiet=false: say it by the exit code alone
        --subresource='': this part, such as log
        """,
        """
        mk8s auth can-i create pods --as=system:serviceaccount:default:robot
        mk8s auth can-i --list
        """,
    ),
    Command(
        "auth reconcile",
        "cmd.auth_reconcile:reconcile",
        "Reconciles rules for RBAC role, role binding, cluster role, and cluster role binding objects",
        "-f FILENAME",
        f"""
        {FILES}{OUTPUT}{DRY_RUN}
        --remove-extra-permissions=false: take away what roles allow beyond the files
        --remove-extra-subjects=false: take away whom bindings name beyond the files
        """,
        "mk8s auth reconcile -f rbac.yaml",
    ),
    Command("auth whoami", "cmd.auth:whoami", "Experimental: Check self subject attributes", "", OUTPUT),
    Command(
        "events",
        "cmd.events:events",
        "List events",
        "[--for TYPE/NAME] [--watch] [--types=Normal,Warning]",
        f"""
        {EVERYWHERE}{OUTPUT}{CHUNKS}
        --for='': only those about this TYPE/NAME
        --no-headers=false: no header line
        --types=[,]: Normal, Warning
        -w, --watch=false: then every new one
        """,
        "mk8s events --for pod/web-0 --watch",
    ),
    Command(
        "cp",
        "cmd.cp:copy",
        "Copy files and directories to and from containers",
        "<file-spec-src> <file-spec-dest>",
        "-c, --container='': this container\n--no-preserve=false: leave the files' modes as they come\n"
        "--retries=0: fetch it again so often when the connection breaks (-1: for ever)",
        """
        mk8s cp page.html web-0:/srv/index.html
        mk8s cp shop/web-0:/var/log/app logs
        """,
    ),
    Command(
        "debug",
        "cmd.debug:debug",
        "Create debugging sessions for troubleshooting workloads and nodes",
        "(POD | TYPE[[.VERSION].GROUP]/NAME) [ -- COMMAND [args...] ]",
        f"""
        {TERMINAL}
        --arguments-only=false: what follows -- are arguments, not the command
        --attach=false: show what it prints
        --custom='': a file with more fields of the container
        --keep-annotations=false: with --copy-to: the pod's annotations too
        --keep-init-containers=true: with --copy-to: the containers that prepare it, too
        --keep-labels=false: with --copy-to: the pod's labels too
        --keep-liveness=false: with --copy-to: its liveness probes too
        --keep-readiness=false: with --copy-to: its readiness probes too
        --keep-startup=false: with --copy-to: its startup probes too
        --profile='legacy': what it may: legacy, general, baseline, restricted, netadmin or sysadmin
        --replace=false: with --copy-to: delete the first pod
        -c, --container='': name of the new container
        --copy-to='': debug a copy of the pod with this name
        --env=[]: KEY=VALUE
        --image='': image of the new container
        --image-pull-policy='': Always, IfNotPresent or Never
        --same-node=false: with --copy-to: on the same node
        --set-image=[,]: with --copy-to: CONTAINER=IMAGE
        --share-processes=true: with --copy-to: containers see each other's processes
        --target='': see the processes of this container
        """,
        """
        mk8s debug web-0 -it --image=mk8s.local/host -- sh
        mk8s debug node/node-1 -it --image=mk8s.local/host -- sh
        """,
    ),
    Command(
        "proxy",
        "cmd.proxy:proxy",
        "Run a proxy to the Kubernetes API server",
        "[--port=PORT]",
        r"""
        --accept-hosts='^localhost$,^127\.0\.0\.1$,^\[::1\]$': patterns for the host that a request names
        --accept-paths='^.*': patterns for the paths that are served
        --address='127.0.0.1': where to listen
        --api-prefix='/': serve the API below this path
        --append-server-path=false: put the path of the server's address in front
        --disable-filter=false: refuse nothing: a page in your browser may then act as you
        -p, --port=8001: the port (0: any free one)
        --reject-methods='^$': patterns for methods that are refused
        --reject-paths='^/api/.*/pods/.*/exec,^/api/.*/pods/.*/attach': patterns for paths that are refused
        -u, --unix-socket='': listen on this socket
        """,
        "mk8s proxy --port=8001 & curl http://localhost:8001/api",
    ),
)
