"""Small trainings by ranks whose processes are known, for tests in which a kill ends the job."""
import json
import os
import signal
import subprocess

from launching import PROGRAM, SECONDS, LaunchingTest, clean_environment

CONFIG = """
data = {train = "data", test = "data"}
model = {defaults = "fixed", rank = 6, regularization = 0.05, biases = true}
solver = {epochs = 1000000}
compute = {backend = "cpu", threads = 1}
output = {model = "out/model", report = "report.json"}
"""


def train_command(*settings):
    """A setting is "table.key=value", or an option."""
    words = [word for one in settings for word in (["--set", one] if "=" in one else [one])]
    return [PROGRAM, "train", "run.toml", *words]


class TrainingJobsTest(LaunchingTest):
    def setUp(self):
        super().setUp()
        (self.scratch / "out").mkdir()
        (self.scratch / "run.toml").write_text(CONFIG)
        self.call(PROGRAM, "synth", "--users", 500, "--items", 260, "--entries", 16000, "--rank", 3, "--out", "text")
        self.call(PROGRAM, "prepare", "text/train.txt", "--test", "text/test.txt", "--out", "data")

    def call(self, *command, status=0):
        finished = subprocess.run(list(map(str, command)), cwd=self.scratch, text=True, stdin=subprocess.DEVNULL,
                                  capture_output=True, timeout=SECONDS, env=clean_environment())
        self.assertEqual(finished.returncode, status, finished.stderr)
        return finished

    def start_ranks(self, ranks, *settings, script='exec "$@"'):
        return self.start("--nproc-per-node", ranks, "--grace", 600, "--max-restarts", 0, "--", "sh", "-c",
                          f"echo $$ > pid.$CONCERTO_RANK; {script}", "sh", *train_command(*settings))

    def await_end(self, process, *statuses):
        """What it has said on standard error."""
        _, err = process.communicate(timeout=SECONDS)
        self.assertIn(process.returncode, statuses, err[-4000:])
        return err

    def train(self, ranks, *settings, status=0, script='exec "$@"'):
        """Standard error of a whole run. No ranks: one process without a launcher."""
        if ranks == 0:
            return self.call(*train_command(*settings), status=status).stderr
        return self.await_end(self.start_ranks(ranks, *settings, script=script), status)

    def signal_rank(self, rank, number=signal.SIGKILL):
        os.kill(self.await_files(f"pid.{rank}")[0], number)

    def factors(self, model="out/model"):
        return [(self.scratch / model / f"{side}_{kind}.bin").read_bytes()
                for side in ("user", "item") for kind in ("factors", "biases")]

    def outputs(self):
        return sorted(path.name for path in (self.scratch / "out").iterdir())

    def read_json(self, name):
        return json.loads((self.scratch / name).read_text())

    def require_mounts(self):
        if subprocess.run(["unshare", "--mount", "mount", "-t", "tmpfs", "none", self.scratch / "out"],
                          capture_output=True).returncode != 0:
            print("SKIPPED: file systems of a rank's own need root: unshare and mount are refused")
            self.skipTest("unshare and mount are refused")
