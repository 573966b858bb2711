"""Says what a Compose cluster lacks, and where the user repairs it."""

from minik8s.cluster import ClusterError
from minik8s.cluster.host.networking import overlaps
from minik8s.cluster.providers.compose.parts.handle import ComposeHandle

_FULL_BELOW_KIBIBYTES = 1024


class ComposeAdvice(ComposeHandle):
    @property
    def data_place(self) -> str:
        return "Docker: see mk8s logs COMPONENT"

    def repair_advice(self) -> str:
        if not self.is_running():
            return ""
        return f"\nthe containers keep running, so that you can repair them; then run: {self.start_command}"

    def editable_flags(self, component: str) -> list[str]:
        container = self._components().get(component)
        return list(container["Args"]) if container else []

    def flag_advice(self, component: str) -> str:
        directory = "the clone" if self.project.is_inside else self.project.directory
        return f"if a flag is wrong, correct it in the Compose files in {directory}, and run: docker compose up -d"

    def network_overlaps(self) -> list[str]:
        if self.project.is_inside:
            return overlaps.from_admin(self.spec.cluster_cidr)
        if self.is_clone:
            return overlaps.of_clone(self.spec.service_cidr, self.spec.cluster_cidr)
        return super().network_overlaps()

    def disk_problem(self) -> str:
        try:
            free_kibibytes = int(self._on_host("df", "-Pk", "/pods").split()[-3])
        except ClusterError:  # admin does not run, which the callers report
            return super().disk_problem()
        if free_kibibytes < _FULL_BELOW_KIBIBYTES:
            return "no space left on the disk of Docker's volumes: free some (docker system df shows what takes it)"
        return super().disk_problem()
