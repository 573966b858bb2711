"""The row type of the command table, and the flags that several commands share."""

from typing import NamedTuple


class Command(NamedTuple):
    """The declaration of one command.

    ``function`` is ``module:name`` below :mod:`minik8s.cli`, an ``async (session, options) -> exit code``; it is
    empty for a command that only groups subcommands. If ``flags`` is None, the function takes the raw arguments and
    parses them itself. ``usage`` follows the name in the help, and also tells completion what to offer.
    """

    name: str
    function: str
    summary: str
    usage: str = ""
    flags: str | None = ""
    examples: str = ""


#: The global flags, which every command that talks to a server takes.
CONNECTION = """
    --as='': act as this user
    --as-group=[]: and as a member of this group
    --as-uid='': and with this uid
    --cache-dir='$HOME/.kube/cache': where to remember what the server serves
    --certificate-authority='': file with the authority that signs the server's certificate
    --client-certificate='': file with our certificate
    --client-key='': file with its key
    --cluster='': name of the kubeconfig cluster
    --cluster-name='': the mk8s cluster whose kubeconfig is used (default: the one that runs)
    --context='': name of the kubeconfig context
    --disable-compression=false: answers come uncompressed anyway
    --insecure-skip-tls-verify=false: trust whoever answers
    --kubeconfig='': path of the kubeconfig ($KUBECONFIG, else the cluster's own)
    -n, --namespace='': namespace of the request
    --password='': for basic authentication
    --request-timeout='30s': longest wait for one answer (0: any)
    -s, --server='': address of the API server
    --tls-server-name='': the name in its certificate
    --token='': a bearer token
    --user='': name of the kubeconfig user
    --username='': for basic authentication
    -v, --v=0: from 6 on, tell of each call; from 8 on, of its answer
    --warnings-as-errors=false: a warning of the server ends in exit code 1
"""

FILES = """
    -f, --filename=[,]: files, directories, URLs or - (standard input) that hold the objects
    -k, --kustomize='': a directory with a kustomization.yaml
    -R, --recursive=false: directories with everything below them
"""
SELECTOR = """
    -l, --selector='': label query, such as app=web,tier!=db
"""
FIELDS = """
    --field-selector='': field query, such as status.phase=Running
"""
EVERYWHERE = """
    -A, --all-namespaces=false: in every namespace
"""
ALL = """
    --all=false: every object of the type in the namespace
"""
TEMPLATE = """
    --allow-missing-template-keys=true: a field that is missing in a template is empty, no error
    --show-managed-fields=false: metadata.managedFields too, in JSON and YAML
    --template='': the template of -o go-template or jsonpath, or its file
"""
OUTPUT = f"""
    {TEMPLATE}
    -o, --output='': json, yaml, name, go-template[-file]=..., jsonpath[-file]=..., custom-columns[-file]=..., wide
"""
CHUNKS = """
    --chunk-size=500: page size of large lists (0: in one piece)
"""
DRY_RUN = """
    --dry-run='none': none, server (all but the writing) or client (send nothing)
"""
VALIDATE = """
    --validate='strict': unknown fields: strict (refuse), warn or ignore
"""
LOCAL = """
    --local=false: change what the files hold and print it; no server is asked
"""
WINDOWS = """
    --windows-line-endings=false: the editor gets lines that end as on Windows
"""
UNCHANGED = """
    --resource-version='': only when this is the object's version now
"""
DELETION = """
    --cascade='background': what becomes of the dependents of what is deleted: background, orphan or foreground
    --force=false: what stands in the way is deleted, and made anew
    --grace-period=-1: when something is deleted: seconds to end gracefully (-1: as the pod says)
    --timeout=0s: longest wait for a deletion (0: any)
    --wait=false: until what is deleted is gone
"""
SAVE_CONFIG = """
    --save-config=false: keep the object's text in its annotation, for a later apply
"""


def manager(name: str) -> str:
    """Declare ``--field-manager`` with this default."""
    return f"\n    --field-manager='{name}': name of the owner of the fields\n"
