"""Declares the flags and help of ``mk8s dashboard``."""

from minik8s.cli.table.row import Command

DASHBOARD = (
    Command(
        "dashboard",
        "dashboard.command:dashboard",
        "Open the cluster's dashboard in a browser, with your credentials",
        "",
        """
        --open=true: start a browser; with --open=false, only print the address
        -p, --port=0: port to listen on, at 127.0.0.1 (0: any free port)
        """,
        """
        mk8s dashboard
        mk8s dashboard --as jane -n shop             # what this user would see
        mk8s dashboard --kubeconfig FILE             # another cluster
        mk8s dashboard --open=false --port 8002      # on a server, for ssh -L 8002:127.0.0.1:8002
        """,
    ),
)
