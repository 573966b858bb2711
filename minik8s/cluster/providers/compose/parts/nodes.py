"""Adds, enters and removes a Compose cluster's nodes."""

from minik8s.cluster import ClusterError
from minik8s.cluster.host import dockerhost
from minik8s.cluster.planning import compose as plan
from minik8s.cluster.progress import Progress
from minik8s.cluster.providers.compose import files
from minik8s.cluster.providers.compose.parts.components import ComposeComponents
from minik8s.cluster.providers.compose.project import OVERRIDE, mount_at


class ComposeNodes(ComposeComponents):
    def require_resizable(self) -> None:
        self.require_running()

    def require_joinable(self) -> None:
        raise ClusterError(
            f"cluster {self.home.name} runs under Compose, whose network no other machine reaches; "
            "for another node, use: mk8s node add"
        )

    def require_removable(self, node: str) -> None:
        services = " ".join(plan.services_of(node))
        self.project.require_compose(f"drain the node, and turn it off with: docker compose stop {services}")
        if len(self.spec.node_names) == 1:
            raise ClusterError("a Compose cluster needs one node: add another first, with mk8s node add")

    def remove_node(self, node: str) -> None:
        self.set_nodes([name for name in self.spec.node_names if name != node])
        containers = self.project.containers()
        self.stop([f"kubelet-{node}", f"proxy-{node}"])
        self._remove_pods(node)
        self._on_host("rm", "-rf", "--one-file-system", f"/pods/{node}", f"/pods/{node}.lock")
        with self.project.engine() as api:
            for service in containers.keys() & plan.services_of(node):  # an earlier attempt may have removed some
                api.remove_container(containers[service]["Id"])
            if node not in plan.DECLARED_NODES:
                self._issue_credentials()  # in a container that no longer mounts the node's
                for service in plan.services_of(node):
                    api.remove_volume(f"{self.project.name}_pki-{service}", force=True)

    def set_nodes(self, nodes: list[str]) -> None:
        """Write these nodes into the project's files, without starting or stopping any."""
        files.write_nodes(self.project.directory, sorted(nodes))
        plan.with_nodes(self.spec, nodes)
        if not self.is_clone:
            self.spec.save(self.home)

    def _add_node(self, progress: Progress) -> None:
        """Add a node. In a running cluster, wait until it is Ready."""
        nodes = self.spec.node_names
        free = [name for number in range(1, plan.MAX_NODES + 1) if (name := f"node-{number}") not in nodes]
        if not free:
            raise ClusterError(f"a Compose cluster has at most {plan.MAX_NODES} nodes")
        node = free[0]
        self.set_nodes([*nodes, node])
        if self.project.is_inside:
            progress.note(f"{node} is in {OVERRIDE}; to start it, run outside this container: docker compose up -d")
            return
        if self.is_clone:
            progress.note(f"{node} is in {OVERRIDE}; if you give docker compose files with -f, add that one")
        if self.is_running():
            self._issue_credentials()
            self.project.compose("up", "--detach", "--no-deps", "--wait", *plan.services_of(node))
            progress.done(f"{node} is Ready")

    def _issue_credentials(self) -> None:
        if not self.project.is_one_off:
            self.project.compose("up", "--detach", "--no-deps", "pki")
        with self.project.engine() as api:
            pki = self.project.containers()["pki"]["Id"]
            if self.project.is_one_off:
                api.start(pki)
            if api.wait(pki)["StatusCode"]:
                raise ClusterError(f"no certificates were issued: {api.logs(pki, tail=5).decode(errors='replace')}")

    def _remove_pods(self, node: str) -> None:
        pods = mount_at(self._alive("admin"), "/pods")["Source"]
        purge = ("-m", "minik8s.kubelet.containerized", "--purge", f"--endpoint={dockerhost.DEFAULT}")
        self._on_host("env", "MK8S_CONTAINERIZED=1", "python", *purge, f"--root-dir={pods}/{node}")

    def copy_to_node(self, source: str, node: str, destination: str) -> int:
        raise ClusterError(
            "under Compose a hostPath is a path of Docker's machine, for all nodes: copy the files there"
        )

    def enter(self, node: str, command: list[str]) -> int:
        from minik8s.cluster.providers.compose import terminal

        with self.project.engine() as api:
            # env reports a missing command as a shell does.
            return terminal.run(api, self._alive(f"kubelet-{node}")["Id"], ["env", "--", *(command or ["bash"])])
