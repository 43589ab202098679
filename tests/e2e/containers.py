"""What the tests of containers share: the image of the programs under test in a podman of their own, and a volume with
data."""
import contextlib
import json
import os
import pathlib
import subprocess
import sys
import threading
import unittest

from launching import LAUNCHER, PROGRAM, SOURCE, LaunchingTest

sys.path.insert(0, str(SOURCE / "tests/support"))
from own_podman import SECONDS, NoPodmanError, OwnPodman

USER = 65532
ENDLESS = ("--set", "solver.epochs=100000")
CONFIG = """data.train = "data/train.txt"
data.test = "data/test.txt"
model.rank = 16
solver.kind = "als"
solver.inner = "cholesky"
solver.epochs = 3
compute.deterministic = true
cluster.dead_after_ms = 25000
output.model = "model"
output.report = "report.json"
"""


def skip(reason):
    print(f"SKIPPED: {reason}", flush=True)  # unittest shows a reason only when it is asked to
    raise unittest.SkipTest(reason)


class TrainingTest(LaunchingTest):
    """The scratch folder has data and run.toml."""

    def setUp(self):
        super().setUp()
        self.concerto("synth", "--users=2000", "--items=500", "--entries=60000", "--out=data")
        (self.scratch / "run.toml").write_text(CONFIG)

    def concerto(self, *words):
        """On the machine itself."""
        subprocess.run([PROGRAM, *words], cwd=self.scratch, check=True, capture_output=True, timeout=SECONDS)

    def files_of(self, model):
        files = {path.name: path.read_bytes() for path in (self.scratch / model).iterdir()}
        del files["manifest.json"]  # names the configuration and the time
        return files

    def report(self):
        return json.loads((self.scratch / "report.json").read_text())

    def assert_is_of_the_reported_epoch(self, model):
        """It has the bytes of one process on the machine."""
        self.concerto("train", "run.toml", "--set", f"solver.epochs={self.report()['final']['kept_epoch']}",
                      "--set", "output.model=alone", "--report", "alone.json")
        self.assertTrue(self.files_of(model) == self.files_of("alone"), f"{model} is not the model of one process")

    def follow(self, process):
        """Waits for its second epoch. Returns a function that waits for its end, and gives status and output."""
        lines = self.lines = []

        def read():
            for line in process.stdout:
                lines.append(line)

        def finish():
            reader.join(SECONDS)
            self.assertFalse(reader.is_alive(), "".join(lines[-40:]))
            process.stdout.close()
            return process.wait(SECONDS), "".join(lines)

        reader = threading.Thread(target=read, daemon=True)
        reader.start()
        self.addCleanup(process.terminate)
        self.await_that(lambda: "epoch 2/" in "".join(lines) or not reader.is_alive(), "the second epoch")
        self.assertIn("epoch 2/", "".join(lines))
        return finish


class ImageTest(TrainingTest):
    """`podman` has the image `concerto`, and the scratch folder is its user's."""

    @classmethod
    def setUpClass(cls):
        if any(mark in pathlib.Path(LAUNCHER).read_bytes() for mark in (b"__asan_init", b"__tsan_init")):
            skip("no image is made of programs with a sanitizer")
        try:
            cls.podman = OwnPodman()
        except NoPodmanError as obstacle:
            skip(f"NO CONTAINER WAS TESTED: {obstacle}")
        cls.addClassCleanup(cls.podman.close)
        cls.podman.output(SOURCE / "launcher/container/build-image", "--programs", pathlib.Path(PROGRAM).parent)

    def setUp(self):
        super().setUp()
        self.give_to_user()

    def remove_pods(self):
        for pod in self.podman.output("podman", "pod", "rm", "--all", "--force", "--time=0").split():
            for group in pathlib.Path("/sys/fs/cgroup").glob(f"*/libpod_parent/{pod}"):  # podman leaves some of v1
                with contextlib.suppress(OSError):
                    group.rmdir()
        self.podman.run("podman", "network", "rm", "podman-default-kube-network")  # `kube play` creates it.

    def give_to_user(self):
        for path in (self.scratch, *self.scratch.rglob("*")):
            os.chown(path, USER, USER)
