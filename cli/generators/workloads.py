"""The ``create`` subcommands for Deployments, Jobs and CronJobs."""

import re

from minik8s.apimachinery.meta import Object
from minik8s.cli import flags
from minik8s.cli.command import declare
from minik8s.cli.flaggroups import CreateFlags, GlobalOptions
from minik8s.cli.generators import new_object
from minik8s.cli.resource.creation import creates
from minik8s.cli.util.errors import CliError, UsageError
from minik8s.cli.util.session import Session, one_name, require


def command_of(options: GlobalOptions) -> list[str]:
    """Return the arguments after ``--``."""
    return [] if options.before_dash is None else options.words[options.before_dash :]


class CreateDeploymentOptions(CreateFlags):
    image: list[str] = flags.string_slice("image of a container; repeat for several")
    port: int = flags.integer("container port to declare", default=-1)
    replicas: int = flags.integer("number of pods", default=1, short="r")


@declare(
    "create deployment",
    CreateDeploymentOptions,
    usage="NAME --image=image -- [COMMAND] [args...]",
    examples="""
    mk8s create deployment web --image=nginx --replicas=3 --port=80
    mk8s create deployment busy --image=busybox -- sleep 1000
    """,
)
@creates("deployment:")
def deployment(options: CreateDeploymentOptions) -> Object:
    """Build a Deployment with one container for each ``--image``."""
    require(options, "image")
    name = one_name(options)
    command = command_of(options)
    if len(options.image) > 1 and command:
        raise CliError("cannot specify multiple --image options and command")
    if options.replicas < 0:
        raise CliError("invalid --replicas, must be greater than or equal to 0")

    containers: list[Object] = []
    for image in options.image:
        container: Object = {"name": container_name(image), "image": image}
        if command:
            container["command"] = command
        if options.port >= 0 and not containers:
            container["ports"] = [{"containerPort": options.port}]
        containers.append({**container, "resources": {}})

    labels = {"app": name}
    template = {"metadata": {"labels": labels}, "spec": {"containers": containers}}
    spec = {"replicas": options.replicas, "selector": {"matchLabels": labels}, "template": template, "strategy": {}}
    return {**new_object("apps/v1", "Deployment", name, labels=labels), "spec": spec, "status": {}}


def container_name(image: str) -> str:
    """Derive a valid container name from the last path segment of an image, without its tag and digest."""
    name = image.rsplit("/", 1)[-1].split("@")[0].split(":")[0]
    return re.sub(r"[^a-z0-9-]", "-", name.lower()).strip("-") or "main"


def _job_template(name: str, image: str, command: list[str], restart: str) -> Object:
    container: Object = {"name": name, "image": image}
    if command:
        container["command"] = command
    spec = {"containers": [{**container, "resources": {}}], "restartPolicy": restart}
    return {"template": {"metadata": {}, "spec": spec}}


class CreateJobOptions(CreateFlags):
    from_: str = flags.string("copy the Job from this cronjob/NAME")
    image: str = flags.string("image of the container")


@declare("create job", CreateJobOptions, usage="NAME --image=image [--from=cronjob/name] -- [COMMAND] [args...]")
@creates("job:")
async def job(session: Session, options: CreateJobOptions) -> Object:
    """Build a Job that runs ``--image``, or one from the template of the CronJob in ``--from``."""
    name = one_name(options)
    command = command_of(options)
    if bool(options.image) == bool(options.from_):
        raise CliError("either --image or --from must be specified")
    if options.image:
        spec = _job_template(name, options.image, command, "Never")
        return {**new_object("batch/v1", "Job", name), "spec": spec, "status": {}}
    if command:
        raise CliError("cannot specify --from and command")

    kind, slash, source = options.from_.partition("/")
    resource = await session.mapper.resolve(kind)
    if (resource.group, resource.kind) != ("batch", "CronJob") or not slash:
        raise CliError("from must be an existing cronjob")
    cron_job = await resource.at(session.client).get(source, session.namespace)

    template = cron_job["spec"]["jobTemplate"]
    meta = template.get("metadata") or {}
    annotations = {**(meta.get("annotations") or {}), "cronjob.kubernetes.io/instantiate": "manual"}
    owner = {
        "apiVersion": "batch/v1",
        "kind": "CronJob",
        "name": source,
        "uid": cron_job["metadata"]["uid"],
        "controller": True,
    }
    manifest = new_object("batch/v1", "Job", name)
    manifest["metadata"] |= {"annotations": annotations, "labels": meta.get("labels") or {}, "ownerReferences": [owner]}
    return {**manifest, "spec": template["spec"], "status": {}}


class CreateCronJobOptions(CreateFlags):
    image: str = flags.string("image of the container")
    restart: str = flags.string("restart policy of the pods: OnFailure or Never")
    schedule: str = flags.string("schedule in five-field cron syntax")


@declare(
    "create cronjob", CreateCronJobOptions, usage="NAME --image=image --schedule='0/5 * * * ?' -- [COMMAND] [args...]"
)
@creates("cronjob:")
def cron_job(options: CreateCronJobOptions) -> Object:
    require(options, "image", "schedule")
    name = one_name(options)
    restart = options.restart or "OnFailure"
    if restart not in ("OnFailure", "Never"):
        raise UsageError(f"invalid restart policy: {restart}")
    spec = _job_template(name, options.image, command_of(options), restart)
    template = {"metadata": {"name": name}, "spec": spec}
    return {
        **new_object("batch/v1", "CronJob", name),
        "spec": {"schedule": options.schedule, "jobTemplate": template},
        "status": {},
    }
