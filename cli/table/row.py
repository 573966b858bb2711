"""Defines Command, which declares one ``mk8s`` command, and the flag declarations that several commands share."""

from typing import NamedTuple


class Command(NamedTuple):
    """The declaration of one command.

    - ``function`` locates the implementation as ``module:name`` below :mod:`minik8s.cli`. It is an ``async (session,
      options) -> exit code``, or empty for a command that only groups subcommands.
    - ``usage`` follows the name in the help, and also tells shell completion what to offer.
    - ``flags`` declares one flag per line. It is None for a command that stands in for another program.
    - ``flag_error_code`` is the exit code for flags that cannot be parsed.

    A command that kubectl's rules do not bind has a ``description``, which opens its help, and may have an
    ``argument``, which is declared like a flag without the dashes. Its function is an ``(arguments) -> exit code``
    and calls :func:`cli.util.arguments.parser_for`.
    """

    name: str
    function: str
    summary: str
    usage: str = ""
    flags: str | None = ""
    examples: str = ""
    flag_error_code: int = 1
    description: str = ""
    argument: str = ""

    @property
    def location(self) -> str:
        """``function`` with its module's full name, which a command of a package above the CLI gives itself."""
        return self.function if self.function.startswith("minik8s.") else f"minik8s.cli.{self.function}"

    @property
    def takes_argv(self) -> bool:
        """Whether the function takes the raw arguments, and none of the global flags."""
        return self.flags is None or bool(self.description)


#: The global flags, which every command that talks to a server takes.
CONNECTION = """
    --as='': impersonate this user
    --as-group=[]: impersonate this group; may be repeated
    --as-uid='': impersonate this UID
    --as-user-extra=[]: impersonate with this KEY=VALUE of extra user data; may be repeated
    --cache-dir='$HOME/.kube/cache': directory of the discovery cache
    --certificate-authority='': CA certificate file for verifying the server
    --client-certificate='': client certificate file
    --client-key='': private key file of the client certificate
    --cluster='': use this cluster entry of the kubeconfig
    --cluster-name='': use the kubeconfig and context of this mk8s cluster (default: the running one)
    --context='': use this context of the kubeconfig
    --disable-compression=false: accepted for compatibility; responses are never compressed
    --insecure-skip-tls-verify=false: do not verify the server's certificate
    --kubeconfig='': kubeconfig file (default: $KUBECONFIG, else the local cluster's)
    --kuberc='': file with aliases and default flags (default: $KUBERC, else ~/.kube/kuberc)
    --match-server-version=false: fail unless the server has the Kubernetes version of mk8s
    -n, --namespace='': namespace to work in
    --password='': password for HTTP basic authentication
    --request-timeout='30s': how long to wait for each response (0: no limit)
    -s, --server='': URL of the API server
    --tls-server-name='': host name to expect in the server's certificate
    --token='': bearer token to authenticate with
    --user='': use this user entry of the kubeconfig
    --username='': user name for HTTP basic authentication
    -v, --v=0: log level: 6 logs each request, 8 also each response body
    --warnings-as-errors=false: exit with code 1 if the server sends a warning
"""

FILES = """
    -f, --filename=[,]: manifest files, directories or URLs, or - for standard input
    -k, --kustomize='': build the objects from the kustomization in this directory
    -R, --recursive=false: include the subdirectories of -f directories
"""
SELECTOR = """
    -l, --selector='': select objects by label, such as app=web,tier!=db
"""
FIELDS = """
    --field-selector='': select objects by field, such as status.phase=Running
"""
ALL_NAMESPACES = """
    -A, --all-namespaces=false: include all namespaces
"""
ALL = """
    --all=false: select every object of the type in the namespace
"""
TEMPLATE = """
    --allow-missing-template-keys=true: print nothing for a missing template field instead of failing
    --show-managed-fields=false: include metadata.managedFields in JSON and YAML output
    --template='': template text or file for -o go-template and -o jsonpath
"""
OUTPUT = f"""
    {TEMPLATE}
    -o, --output='': format: json, yaml, name, wide, go-template[-file]=..., jsonpath[-file]=..., \
custom-columns[-file]=...
"""
CHUNKS = """
    --chunk-size=500: fetch lists in pages of this many objects (0: no paging)
"""
DRY_RUN = """
    --dry-run='none': none, server (validate without storing) or client (send no write)
"""
VALIDATE = """
    --validate='strict': how to treat unknown fields: strict (reject), warn or ignore
"""
LOCAL = """
    --local=false: change the objects in the files and print them, without calling the server
"""
WINDOWS = """
    --windows-line-endings=false: use CRLF line endings in the editor
"""
RESOURCE_VERSION = """
    --resource-version='': fail unless the object has this resourceVersion
"""
DELETION = """
    --cascade='background': how to delete the dependents of a deleted object: background, foreground or orphan
    --force=false: delete and recreate an object that cannot be updated in place
    --grace-period=-1: seconds of graceful termination when an object is deleted (-1: the pod's own setting)
    --timeout=0s: how long to wait for a deletion (0: no limit)
    --wait=false: wait until deleted objects have been removed
"""
DETACH_KEYS = """
    --detach-keys='ctrl-p,ctrl-q': with -it: the keys that end the session and leave the process running
"""
RECORD = """
    --record=false: store this command line as the object's change cause (deprecated)
"""
SAVE_CONFIG = """
    --save-config=false: store the manifest in the last-applied annotation, for a later apply
"""


def manager(name: str) -> str:
    """Return the declaration of the ``--field-manager`` flag, with ``name`` as its default."""
    return f"\n    --field-manager='{name}': name recorded as the owner of the changed fields\n"
