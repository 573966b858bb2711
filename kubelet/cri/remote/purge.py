"""Removes a node's pods from a CRI runtime that keeps running, for ``mk8s down``. The kubelet need not be alive."""

from minik8s.images.errors import RuntimeServiceError
from minik8s.kubelet.cri.native.cgroups import Cgroups, detect
from minik8s.kubelet.cri.native.places import cgroup_key
from minik8s.kubelet.cri.remote import messages
from minik8s.kubelet.cri.remote.connection import Connection
from minik8s.kubelet.cri.remote.proto import cri_pb2 as pb


async def purge(endpoint: str, root_dir: str) -> list[str]:
    """Remove the node's sandboxes from the runtime, and return one message per failure."""
    node = cgroup_key(root_dir)
    node_filter = pb.PodSandboxFilter(label_selector={messages.NODE: node})
    connection = Connection(endpoint)
    connection.open()
    problems = []
    try:
        for sandbox in (await connection.call(pb.ListPodSandboxRequest(filter=node_filter))).items:
            try:
                await connection.kill_containers(pod_sandbox_id=sandbox.id)
                await connection.call(pb.StopPodSandboxRequest(pod_sandbox_id=sandbox.id))
                await connection.call(pb.RemovePodSandboxRequest(pod_sandbox_id=sandbox.id))
            except RuntimeServiceError as error:
                problems.append(f"sandbox of pod {sandbox.metadata.name}: {error}")
        if not problems:
            Cgroups(detect(), node).remove()
    except (RuntimeServiceError, OSError) as error:
        problems.append(str(error))
    finally:
        await connection.close()
    return problems
