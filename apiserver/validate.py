"""Exits with an error if the API server could not start with these flags and their files. It starts nothing."""

import asyncio
import sys
from dataclasses import replace

from minik8s.apiserver.audit import policy
from minik8s.apiserver.build import build_context
from minik8s.apiserver.options import Options, read
from minik8s.apiserver.webhooks.generic import GenericWebhook


async def validate(options: Options) -> None:
    """Build the server's parts. Raises OSError or ValueError. The tasks that they create never get to run."""
    # The cluster may be about to issue these again.
    build_context(replace(options, etcd_cafile="", etcd_certfile="", etcd_keyfile="", requestheader_client_ca_file=""))
    if options.audit_policy_file and (options.audit_log_path or options.audit_webhook_config_file):
        policy.read(options.audit_policy_file)
        if options.audit_webhook_config_file:
            GenericWebhook("--audit-webhook-config-file", options.audit_webhook_config_file)
    for task in asyncio.all_tasks() - {asyncio.current_task()}:
        task.cancel()


if __name__ == "__main__":
    try:
        asyncio.run(validate(read()))
    except (OSError, ValueError) as error:
        sys.exit(str(error))
