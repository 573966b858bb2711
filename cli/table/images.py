"""Declares the flags and help of the ``mk8s image`` subcommands."""

from minik8s.cli.table.row import Command

_CLUSTER = "\n--name='': name of the cluster (default: the running one)\n"
_RESTART = "\n--restart=false: roll out the workloads that run the old image of this name, and wait for them\n"

IMAGES = (
    Command("image", "", "Manage the images on the cluster's nodes"),
    Command(
        "image load",
        "local.images:load",
        "Load images into every node from archives, docker, podman or buildah",
        "(ARCHIVE | NAME | -) ...",
        f"{_CLUSTER}{_RESTART}-t, --tag='': name to give the image, instead of the one in the archive",
        """
        mk8s image load shop:1.2                     # built by docker or podman on this machine
        mk8s image load shop.tar.gz                  # docker save, podman save, buildx, skopeo; or an OCI layout
        ssh builder docker save shop:1.2 | mk8s image load -
        """,
    ),
    Command(
        "image build",
        "local.images:build",
        "Build an image into every node, from a Dockerfile or by adding a directory to a base image",
        "DIR [-- BUILDER-FLAGS]",
        f"""{_CLUSTER}{_RESTART}
        -f, --file='': Dockerfile to build with docker, podman or buildah (default: none; DIR becomes one layer)
        --build-arg=[]: with -f: build argument as NAME=VALUE; may be repeated
        --target='': with -f: stage to build
        -t, --tag='': name and tag of the new image (required)
        --cmd='': default command, such as '/server --port 80'
        --entrypoint='': entrypoint, which precedes the command
        --env=[]: environment variable as NAME=VALUE; may be repeated
        --from='': base image, of the cluster or a registry; mk8s.local/host has this machine's programs
        --no-ignore=false: also pack what DIR/.dockerignore lists
        --to='/': path of the directory inside the image
        --user='': user to run as: a UID, or a name in the image's /etc/passwd
        --workdir='': working directory of the container
        """,
        """
        mk8s image build . -f Dockerfile -t shop:1 --restart
        mk8s image build . -f Dockerfile -t shop:1 --target test -- --no-cache
        mk8s image build . -t shop:1 --from python:3.13-slim --to /app --cmd 'python /app/main.py'
        mk8s image build ./out -t shop:1.2 --cmd '/server --port 80' --env MODE=test
        mk8s image build . -t operator:1 --from mk8s.local/host --to /app --cmd 'python3 /app/main.py'
        """,
    ),
    Command("image pull", "local.images:others", "Pull images from their registries", "NAME ...", _CLUSTER),
    Command("image ls", "local.images:others", "List the images on the nodes", "", _CLUSTER),
    Command("image rm", "local.images:others", "Remove images from the nodes", "NAME ...", _CLUSTER),
    Command("image cache", "local.images:cache", "Show the cache of pulled layers that your clusters share"),
    Command("image prune", "local.images:cache", "Remove the cached layers that no cluster needs"),
)
