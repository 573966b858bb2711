"""Commands about names, about the kubeconfig and about both programs themselves."""

from minik8s.cli.table.row import (
    ALL,
    DRY_RUN,
    EVERYWHERE,
    FIELDS,
    FILES,
    LOCAL,
    OUTPUT,
    SELECTOR,
    TEMPLATE,
    UNCHANGED,
    Command,
    manager,
)

_METADATA = tuple(
    Command(
        verb,
        f"cmd.label:{verb}",
        f"Update the {field} on a resource",
        "[--overwrite] (-f FILENAME | TYPE NAME) KEY_1=VAL_1 ... KEY_N=VAL_N",
        f"""
        {FILES}{SELECTOR}{FIELDS}{EVERYWHERE}{ALL}{OUTPUT}{DRY_RUN}{LOCAL}{UNCHANGED}{manager("kubectl-" + verb)}
        --list=false: show them instead
        --overwrite=false: replace values that exist
        """,
        f"""
        mk8s {verb} pods web-0 tier=front
        mk8s {verb} --overwrite pods -l app=web tier=back
        mk8s {verb} node node-1 tier-
        """,
    )
    for verb, field in (("label", "labels"), ("annotate", "annotations"))
)

SETTINGS = (
    *_METADATA,
    Command(
        "completion",
        "cmd.completion:script",
        "Output shell completion code for the specified shell (bash, zsh or fish)",
        "SHELL",
        "",
        "source <(mk8s completion bash)",
    ),
)

OTHER = (
    Command(
        "api-resources",
        "cmd.apiresources:api_resources",
        "Print the supported API resources on the server",
        "",
        """
        --api-group='': only of this group
        --cached=false: as remembered, without asking
        --categories=[,]: only those of this category
        --namespaced=true: only those in namespaces, or only the others
        --no-headers=false: no header line
        -o, --output='': wide or name
        --sort-by='': name or kind
        --verbs=[,]: only those that support all of these verbs
        """,
    ),
    Command(
        "api-versions",
        "cmd.apiresources:api_versions",
        'Print the supported API versions on the server, in the form of "group/version"',
    ),
    Command("config", "", "Modify kubeconfig files"),
    Command("config current-context", "cmd.config:current_context", "Display the current-context"),
    *(
        Command(
            f"config delete-{what}",
            "cmd.config:delete_entry",
            f"Delete the specified {what} from the kubeconfig",
            "NAME",
        )
        for what in ("cluster", "context", "user")
    ),
    Command("config get-clusters", "cmd.config:get_names", "Display clusters defined in the kubeconfig"),
    Command(
        "config get-contexts",
        "cmd.config:get_contexts",
        "Describe one or many contexts",
        "[(-o|--output=)name)]",
        "--no-headers=false: no header line\n-o, --output='': name: names only",
    ),
    Command("config get-users", "cmd.config:get_names", "Display users defined in the kubeconfig"),
    Command(
        "config rename-context",
        "cmd.config:rename_context",
        "Rename a context from the kubeconfig file",
        "CONTEXT_NAME NEW_NAME",
    ),
    Command(
        "config set",
        "cmd.config:set_property",
        "Set an individual value in a kubeconfig file",
        "PROPERTY_NAME PROPERTY_VALUE",
        "--set-raw-bytes=false: a property that ends in -data gets the value itself, not what it encodes",
    ),
    Command(
        "config set-cluster",
        "cmd.config:set_cluster",
        "Set a cluster entry in kubeconfig",
        "NAME [--server=server] [--certificate-authority=path/to/certificate/authority]",
        """
        --certificate-authority='': path of the authority's certificate
        --embed-certs=false: keep its content, not its path
        --insecure-skip-tls-verify=false: trust whoever answers
        --proxy-url='': the proxy on the way to it
        --server='': its URL
        --tls-server-name='': the name in its certificate
        """,
    ),
    Command(
        "config set-context",
        "cmd.config:set_context",
        "Set a context entry in kubeconfig",
        "[NAME | --current] [--cluster=cluster_nickname] [--user=user_nickname] [--namespace=namespace]",
        "--cluster='': name of the cluster\n--current=false: the current context\n--user='': name of the user",
        "mk8s config set-context --current --namespace=shop",
    ),
    Command(
        "config set-credentials",
        "cmd.config:set_credentials",
        "Set a user entry in kubeconfig",
        "NAME [--client-certificate=path/to/certfile] [--client-key=path/to/keyfile] [--token=bearer_token]",
        """
        --auth-provider='': a provider of tokens
        --auth-provider-arg=[]: KEY=VALUE for it
        --client-certificate='': path of the certificate
        --client-key='': path of its key
        --embed-certs=false: keep their content, not their paths
        --exec-api-version='': API version of the program that gives credentials
        --exec-arg=[]: an argument for it
        --exec-command='': its name
        --exec-env=[]: KEY=VALUE for its environment
        --exec-interactive-mode='': whether it may ask: Never, IfAvailable or Always
        --exec-provide-cluster-info=false: tell it of the cluster
        --password='': for basic authentication
        --token='': a bearer token
        --username='': for basic authentication
        """,
    ),
    Command(
        "config unset", "cmd.config:unset_property", "Unset an individual value in a kubeconfig file", "PROPERTY_NAME"
    ),
    Command(
        "config use-context", "cmd.config:use_context", "Set the current-context in a kubeconfig file", "CONTEXT_NAME"
    ),
    Command(
        "config view",
        "cmd.config:view",
        "Display merged kubeconfig settings or a specified kubeconfig file",
        "",
        f"""
        {TEMPLATE}
        --flatten=false: with the files' content in place of their paths
        --merge=true: all files of $KUBECONFIG together
        --minify=false: the current context only
        -o, --output='yaml': json, yaml, jsonpath=...
        --raw=false: keys and certificates too
        """,
        "mk8s config view --minify",
    ),
    Command(
        "version",
        "cmd.apiresources:version",
        "Print the client and server version information",
        "",
        "--client=false: the client's only\n-o, --output='': json or yaml",
    ),
    Command("plugin", "", "Provides utilities for interacting with plugins"),
    Command(
        "plugin list",
        "cmd.completion:plugins",
        "List all visible plugin executables on a user's PATH",
        "",
        "--name-only=false: names without their folders",
    ),
)
