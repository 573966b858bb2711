"""Commands about the images that a cluster's nodes have."""

from minik8s.cli.table.row import Command

_CLUSTER = "\n--name='': which cluster (default: the one that runs)\n"

IMAGES = (
    Command("image", "", "Bring images to the cluster's nodes without a registry"),
    Command(
        "image load",
        "local.images:load",
        "Load images from archives, from docker or from podman into every node",
        "(ARCHIVE | NAME | -) ...",
        f"{_CLUSTER}-t, --tag='': name of the image, when it has none or is to have another",
        """
        mk8s image load shop:1.2                     # built by docker or podman on this machine
        mk8s image load shop.tar.gz                  # docker save, podman save, buildx, skopeo; or an OCI layout's folder
        ssh builder docker save shop:1.2 | mk8s image load -
        """,
    ),
    Command(
        "image build",
        "local.images:build",
        "Make an image of a folder, without docker",
        "DIR",
        f"""{_CLUSTER}
        -t, --tag='': name of the image
        --cmd='': what its containers run, such as '/server --port 80'
        --entrypoint='': what stands before that
        --env=[]: a variable, NAME=VALUE; may be repeated
        --from='': mk8s.local/host: upon the programs of this machine, Python perhaps (default: nothing else is in it)
        --to='/': where the folder goes in the image
        --user='': who runs it: a number, or a name of its /etc/passwd
        --workdir='': where it runs
        """,
        """
        mk8s image build ./out -t shop:1.2 --cmd '/server --port 80' --env MODE=test
        mk8s image build . -t operator:1 --from mk8s.local/host --to /app --cmd 'python3 /app/main.py'
        """,
    ),
    Command("image pull", "local.images:others", "Pull images from their registries", "NAME ...", _CLUSTER),
    Command("image ls", "local.images:others", "List the images that the nodes have", "", _CLUSTER),
    Command("image rm", "local.images:others", "Remove images from the nodes", "NAME ...", _CLUSTER),
)
