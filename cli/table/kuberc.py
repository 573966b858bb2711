"""Declares the flags and help of the commands for the user's preferences."""

from minik8s.cli.table.row import TEMPLATE, Command

KUBERC = (
    Command("kuberc", "", "Inspect and edit your aliases and default flags"),
    Command(
        "kuberc set",
        "cmd.kuberc:set_entry",
        "Store an alias, a command's default flags, or which credential plugins may run",
        "--section=SECTION",
        """
        --allowlist-entry=[,]: with --policy=Allowlist: a plugin that may run, as command=PROGRAM
        --appendarg=[]: a word that the alias adds at the end; may be repeated
        --command='': the command that gets the defaults, or that the alias runs
        --name='': name of the alias
        --option=[]: a default, as FLAG=VALUE; may be repeated
        --overwrite=false: change the entry if it exists
        --policy='': which credential plugins may run: AllowAll, DenyAll or Allowlist
        --prependarg=[]: a word that the alias adds right after the command; may be repeated
        --section='': what to store: aliases, defaults or credentialplugin
        """,
        "mk8s kuberc set --section=aliases --name=pods --command=get --prependarg=pods --option=output=wide",
    ),
    Command(
        "kuberc view",
        "cmd.kuberc:view",
        "Print your preferences",
        "",
        f"{TEMPLATE}\n-o, --output='yaml': output format: json, yaml or jsonpath=...",
    ),
)
