"""What the manual tells the user of each deployment to type. Each method returns when the commands have."""

import contextlib
import json
import os
import re
import shutil
import tempfile
import time
from pathlib import Path

from tests.cluster.machines.lan import Lan
from tests.e2e import compose_stack
from tests.e2e.clone import Clone, copy_work_tree
from tests.e2e.journey import application
from tests.e2e.journey.machine import Machine, run


class Deployment(contextlib.ExitStack):
    """A context manager, inside which ``clone`` has the previous release and no cluster exists yet."""

    front_node = "node-1"
    #: Whether ``upgrade`` leaves the pods running.
    upgrades_in_place = True

    def prepare(self):
        self.folder = Path(self.enter_context(tempfile.TemporaryDirectory(prefix="mk8s-journey-", dir="/var/tmp")))
        self.folder.chmod(0o755)
        self.clone = Clone(self._copy_code())
        self.clone.check_out_previous_release()
        application.write_files(self.clone.folder, self.front_node)

    def mk8s(self, arguments):
        return self.shell(f"mk8s {arguments}")

    def statuses(self):
        return [json.loads(self.mk8s("status -o json"))]

    def address(self):
        """Return the address at which NodePorts answer."""
        return "127.0.0.1"

    def save_backup(self, file):
        self.stop()
        self.mk8s(f"backup save {file}")
        self.start()


class Native(Deployment):
    """Root runs plain processes."""

    is_root = True
    machine_names = ("machine",)
    kubeconfig = "$HOME/.mk8s/default/kubeconfig"

    def _copy_code(self):
        copy_work_tree(self.folder / "clone")
        if not self.is_root:
            shutil.chown(self.folder / "clone", "nobody", "nogroup")
        return self.folder / "clone"

    def prepare(self):
        super().prepare()
        lan = self.enter_context(Lan(*self.machine_names))
        self.machines = [
            self.enter_context(Machine(lan, name, self.clone.folder, is_root=self.is_root)) for name in lan.addresses
        ]
        self.shell = self.machines[0].shell

    def logs(self):
        return "".join(machine.logs() for machine in self.machines)

    def registry(self):
        return application.registry(self.machines[0].network)

    def address(self):
        return self.mk8s("get node node-1 -o jsonpath='{.status.addresses[0].address}'")

    def _cluster_file(self):
        return {"registries": [application.REGISTRY]}

    def _configure(self, **fields):
        (self.clone.folder / "cluster.yaml").write_text(json.dumps(self._cluster_file() | fields))
        self.mk8s("up --config cluster.yaml")

    def create(self):
        self._configure()

    def upgrade(self):
        self.clone.pull()
        for machine in self.machines:
            machine.shell("mk8s upgrade")

    def stop(self):
        self.mk8s("down")

    def start(self):
        self.mk8s("up")

    def set_apiserver_flag(self, name, value):
        self._configure(flags={"apiserver": {name: value}})

    def rotate_ca(self):
        self.mk8s("rotate-ca")

    def restore_over(self, file):
        output = self.mk8s(f"backup restore {file} --replace")
        self.mk8s("up")
        self.shell(re.search("to delete it: (.*)", output)[1])

    def restore(self, file):
        self.mk8s(f"backup restore {file}")
        self.mk8s("up")

    def purge(self):
        for machine in reversed(self.machines):
            with machine.purging():
                machine.shell("mk8s down --purge")


class Rootless(Native):
    """A plain user, who has subordinate ids, runs plain processes."""

    is_root = False

    def address(self):
        return "127.0.0.1"


class Kubeadm(Native):
    """Root runs the control plane in static pods."""

    def _cluster_file(self):
        return super()._cluster_file() | {"layout": "kubeadm"}


class Joined(Native):
    """A control plane has the claim, and a worker runs ``front``."""

    front_node = "worker"
    machine_names = ("first", "worker")

    def registry(self):
        """No backup has the worker's images, so its registry stays."""
        self.enter_context(application.registry(self.machines[1].network))
        return contextlib.nullcontext()

    def statuses(self):
        return [json.loads(machine.shell("mk8s status -o json")) for machine in self.machines]

    def _cluster_file(self):
        return super()._cluster_file() | {"listen": [self.machines[0].address]}

    def _join(self):
        command = self.mk8s("token create --print-join-command").strip()
        self.machines[1].shell(f"{command} --node-name {self.front_node}")

    def create(self):
        super().create()
        self._join()

    def stop(self):
        self.machines[1].shell("mk8s down --keep-data")
        super().stop()

    def start(self):
        super().start()
        self.machines[1].shell("mk8s up")

    def rotate_ca(self):
        super().rotate_ca()
        self._join()

    def restore_over(self, file):
        super().restore_over(file)
        self._join()  # the backup has brought the old keys back

    def restore(self, file):
        super().restore(file)
        self._join()


class Compose(Deployment):
    """The default stack, for a user who has nothing but Docker: ``mk8s`` runs only in ``admin``."""

    front_node = "node-2"
    upgrades_in_place = False
    kubeconfig = "kubeconfig"

    def _copy_code(self):
        self._stack = self.enter_context(compose_stack.fresh_clone(self.folder))
        return self._stack.folder

    def shell(self, script):
        print(f"{time.strftime('%X')} $ {script}")
        engine = self._stack.engine
        command = ("nsenter", f"--net={engine.network}", "sh", "-ec", script)
        return run(*command, cwd=self.clone.folder, env=os.environ | engine.variables)

    def mk8s(self, arguments):
        return self.shell(f"docker compose exec admin mk8s {arguments}")

    def _mk8s_in_new_container(self, arguments):
        self.shell(f"docker compose run --rm admin mk8s {arguments}")

    def logs(self):
        return self._stack.compose("logs", "--no-color", "--tail=15", check=False)

    def registry(self):
        return application.registry(self._stack.engine.network)

    def _fetch_wheels(self):
        """A build has no way to PyPI. This downloads only if the checked-out version pins others."""
        run("deploy/fetch-wheels.sh", cwd=self.clone.folder, env=os.environ | self._stack.engine.variables)

    def create(self):
        self._fetch_wheels()
        self.shell(f"docker rmi {compose_stack.IMAGE}")  # today's, whose build cache stays
        self.start()

    def upgrade(self):
        self.clone.pull()
        self._fetch_wheels()
        self.shell("docker compose up --build --wait")

    def stop(self):
        self.shell("docker compose stop")

    def start(self):
        self.shell("docker compose up --wait")

    def save_backup(self, file):
        self.stop()
        self._mk8s_in_new_container(f"backup save {file}")
        self.start()

    def set_apiserver_flag(self, name, value):
        file = self.clone.folder / "docker-compose.yml"
        file.write_text(file.read_text().replace("-m minik8s.apiserver", f"-m minik8s.apiserver --{name}={value}"))
        self.start()

    def rotate_ca(self):
        self._mk8s_in_new_container("rotate-ca")

    def restore_over(self, file):
        self._mk8s_in_new_container(f"backup restore {file} --replace")
        self.start()

    def restore(self, file):
        self.shell("docker compose create")
        self._mk8s_in_new_container(f"backup restore {file}")
        self.start()

    def purge(self):
        self.shell("docker compose down --volumes")
        assert (
            self.shell("docker ps -a --format={{.Names}}; docker volume ls -q; docker network ls -qf type=custom") == ""
        )
        assert not self._stack.kubeconfig.exists()
