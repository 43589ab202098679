"""A podman with storage, networks and a network namespace of its own, for tests and benchmarks: the machine's images,
network and firewall stay as they are, and nothing outside can be reached. Needs root."""
import os
import pathlib
import shutil
import subprocess
import tempfile

SECONDS = 240

CONTAINERS_CONF = """[containers]
default_ulimits = ["nofile=4096:4096", "nproc=4096:4096"]
http_proxy = false
log_driver = "k8s-file"
[network]
network_backend = "netavark"
network_config_dir = "{folder}/networks"
default_subnet = "198.19.0.0/24"
default_subnet_pools = [{{base = "198.19.128.0/17", size = 24}}]
[engine]
runtime = "runc"
cgroup_manager = "cgroupfs"
events_logger = "file"
lock_type = "file"
tmp_dir = "{folder}/tmp"
"""
STORAGE_CONF = """[storage]
driver = "overlay"
graphroot = "{folder}/storage"
runroot = "{folder}/run"
"""


class NoPodmanError(Exception):
    """Says why no container can run here."""


class OwnPodman:
    """Raises NoPodmanError where a container that has nothing of Concerto does not run."""

    def __init__(self):
        missing = [name for name in ("podman", "runc", "catatonit", "iptables", "ip") if shutil.which(name) is None]
        if missing:
            raise NoPodmanError(f"not installed: {', '.join(missing)} (scripts/install-dependencies cluster)")
        if os.geteuid() != 0:
            raise NoPodmanError("a podman in namespaces of its own needs root")
        # Not under TMPDIR: podman refuses long paths for its sockets.
        self.folder = pathlib.Path(tempfile.mkdtemp(prefix="podman_", dir="/tmp"))
        self.folder.chmod(0o755)
        (self.folder / "containers.conf").write_text(CONTAINERS_CONF.format(folder=self.folder))
        (self.folder / "storage.conf").write_text(STORAGE_CONF.format(folder=self.folder))
        (self.folder / "resolv.conf").write_text("nameserver 198.19.0.1\n")  # in the namespace; nobody answers
        # The namespaces, and every mount in them, last while this process has its input.
        self.holder = subprocess.Popen(
            ["unshare", "--net", "--mount", "sh", "-ec",
             "mkdir -p /run/netns; mount -t tmpfs none /run/netns; ip link set lo up; "
             f"mount --bind {self.folder}/resolv.conf /etc/resolv.conf; echo ready; exec cat"],
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, start_new_session=True)
        said = self.holder.stdout.readline().strip()
        if said != "ready":
            self._release()
            raise NoPodmanError(f"no namespace can be made: {said}")
        self._probe()

    def _probe(self):
        root = self.folder / "probe"
        root.mkdir()
        shutil.copy(shutil.which("catatonit"), root)  # it is linked statically
        tried = self.run("podman", "run", "--rm", "--memory=64m", "--cpus=1", "--rootfs", root, "/catatonit", "-V")
        if tried.returncode != 0:
            self.close()
            raise NoPodmanError(f"podman does not work here: {' '.join(tried.stderr.split())}")

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.close()

    def within(self, *words):
        """The command that runs these words where `podman` is this one. Paths in them must be absolute."""
        return ["nsenter", f"--target={self.holder.pid}", "--net", "--mount", "env", f"--chdir={self.folder}",
                f"CONTAINERS_CONF={self.folder}/containers.conf", f"CONTAINERS_STORAGE_CONF={self.folder}/storage.conf",
                *map(str, words)]

    def run(self, *words, given=""):
        return subprocess.run(self.within(*words), input=given, capture_output=True, text=True, timeout=SECONDS)

    def output(self, *words, given=""):
        """Standard output of a command that must succeed."""
        finished = self.run(*words, given=given)
        if finished.returncode != 0:
            raise RuntimeError(f"{words} ended with {finished.returncode}:\n{finished.stdout}{finished.stderr}")
        return finished.stdout

    def start(self, *words):
        """A process with both of its outputs in one pipe."""
        return subprocess.Popen(self.within(*words), stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                                stderr=subprocess.STDOUT, text=True)

    def close(self):
        self.run("podman", "pod", "rm", "--all", "--force", "--time=0")
        self.run("podman", "rm", "--all", "--force", "--time=0")
        self._release()

    def _release(self):
        self.holder.communicate()
        shutil.rmtree(self.folder, ignore_errors=True)
