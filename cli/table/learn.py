"""Declares the flags and help of ``mk8s learn``."""

from minik8s.cli.table.row import Command

LEARN = (
    Command(
        "learn",
        "minik8s.learn.commands:overview",
        "Learn Kubernetes by exercises: list them, with your progress",
        "[SUBCOMMAND]",
        "",
        """
        mk8s learn start                             # the next exercise
        source ~/mk8s-course/activate                # point this terminal at the course's cluster
        mk8s learn check
        MK8S_COURSE=~/school/k8s mk8s learn          # keep the course in another folder
        """,
    ),
    Command(
        "learn start",
        "minik8s.learn.commands:start",
        "Set up an exercise on the course's own cluster, and show its task",
        "[EXERCISE]",
        "--provider='': how to run the course's cluster: supervisor or compose (default: as for mk8s up)",
        """
        mk8s learn start                             # the next one that you have not solved
        mk8s learn start probes
        """,
    ),
    Command(
        "learn check",
        "minik8s.learn.commands:check",
        "Judge the current exercise on your cluster, or the files of named ones on a new cluster",
        "[EXERCISE...]",
        """
        --all=false: judge the files of every exercise
        --from='': the folder that a learner has handed in (default: the course's folder)
        -o, --output='': json prints the results for a program
        -w, --watch=false: check again when a file is saved or the cluster changes, until the exercise is solved
        """,
        """
        mk8s learn check --watch
        mk8s learn check pod service                 # as your teacher will
        mk8s learn check --all --from hand-ins/ann -o json
        """,
    ),
    Command(
        "learn verify",
        "minik8s.learn.commands:verify",
        "Try exercises with their solutions and mistakes; by default those that you have added",
        "[EXERCISE...]",
    ),
    Command(
        "learn replay",
        "minik8s.learn.commands:replay",
        "Run one case of a Build exercise again, and show its whole story",
        "CASE",
        "",
        """
        mk8s learn replay one-vote                   # a failed check names its case
        mk8s learn replay simulation:7               # the simulator, with the seed 7
        """,
    ),
    Command("learn hint", "minik8s.learn.commands:hint", "Show one more hint", "[EXERCISE]"),
    Command("learn solution", "minik8s.learn.commands:solution", "Show a solution, and explain it", "[EXERCISE]"),
    Command("learn reset", "minik8s.learn.commands:reset", "Start the current exercise over; your files are kept"),
    Command(
        "learn stop", "minik8s.learn.commands:stop", "Remove the course's cluster; your files and progress are kept"
    ),
)
