"""Trainings whose members change, and what their launchers say meanwhile."""
import atexit
import functools
import re
import shutil
import subprocess
import tempfile
import threading

from launching import PROGRAM, SECONDS, clean_environment
from program import SOURCE
from training_jobs import TrainingJobsTest, train_command


@functools.cache
def fault_library():
    """Its path; compiled once."""
    folder = tempfile.mkdtemp()
    atexit.register(shutil.rmtree, folder)
    library = f"{folder}/disk_faults.so"
    subprocess.run(["g++", "-shared", "-fPIC", "-o", library, SOURCE / "tests/support/disk_faults.cpp"], check=True)
    return library


class Launcher:
    """A running launcher. Its standard error is read all the time, so that no rank waits for the test."""

    def __init__(self, process):
        self.process = process
        self.lines = []
        self.seen = 0
        self.is_over = False
        self.changed = threading.Condition()
        threading.Thread(target=self.read, daemon=True).start()

    def read(self):
        try:
            for line in self.process.stderr:
                with self.changed:
                    self.lines.append(line)
                    self.changed.notify_all()
        except ValueError:  # the test has ended, and closed the pipe
            pass
        with self.changed:
            self.is_over = True
            self.changed.notify_all()

    def digest(self):
        """For the message of a failure: the last lines, without most of those that count epochs."""
        return "".join([line for line in self.lines[:-3] if "updates/s" not in line][-60:] + self.lines[-3:])

    def await_line(self, pattern, since=None):
        """The next match after the line that was last awaited, or from line `since` on.

        Only the lines of one process come in a known order.
        """
        at = self.seen if since is None else since

        def is_found_or_over():
            nonlocal at
            while at < len(self.lines) and not re.search(pattern, self.lines[at]):
                at += 1
            return at < len(self.lines) or self.is_over

        with self.changed:
            self.changed.wait_for(is_found_or_over, SECONDS)
            assert at < len(self.lines), f"no line has {pattern!r}:\n{self.digest()}"
            self.seen = at + 1
            return re.search(pattern, self.lines[at])

    def await_epoch(self):
        return int(self.await_line(r"epoch (\d+)/")[1])

    def await_end(self, *statuses):
        """All that it has said."""
        with self.changed:
            assert self.changed.wait_for(lambda: self.is_over, SECONDS), f"it does not end:\n{self.digest()}"
        status = self.process.wait(SECONDS)
        assert status in statuses, f"status {status}:\n{self.digest()}"
        return "".join(self.lines)

    def stop(self, status=4):
        """Ends an endless training as a scheduler would; the last epoch is saved as MODEL.partial."""
        self.process.terminate()
        return self.await_end(status)


class ElasticJobsTest(TrainingJobsTest):
    """Each life of a rank writes its process into pid.RANK and pid.RANK.INCARNATION."""

    def start_launcher(self, options, *settings, script='exec "$@"', environment=None):
        noted = "for f in pid.$CONCERTO_RANK pid.$CONCERTO_RANK.$CONCERTO_INCARNATION; do echo $$ > $f; done"
        return Launcher(self.start(*options, "--grace", 600, "--", "sh", "-c", f"{noted}; {script}", "sh",
                                   *train_command(*settings), out=subprocess.DEVNULL, environment=environment))

    def start_job(self, ranks, *settings, options=(), script='exec "$@"'):
        return self.start_launcher(["--nproc-per-node", ranks, "--job", self.scratch.name, *options], *settings,
                                   script=script)

    def with_faults(self, faults):
        """The beginning of a script by which ranks have faults: a DISK_FAULT of disk_faults.cpp by rank."""
        if not shutil.which("g++"):
            print("SKIPPED: no g++ for the library that kills at a call")
            self.skipTest("no g++")
        cases = "".join(f'{rank}) export DISK_FAULT="{fault}";; ' for rank, fault in faults.items())
        return (f"case $CONCERTO_RANK in {cases}esac; export LD_PRELOAD={fault_library()} "
                "ASAN_OPTIONS=$ASAN_OPTIONS:verify_asan_link_order=0; ")

    def control(self, verb, *arguments, status=0):
        return self.call(PROGRAM, "job", verb, self.scratch.name, *arguments, status=status)

    def join(self, *settings, ranks=1):
        token = self.control("token").stdout.strip()
        return self.start_launcher(["--join", "--job", self.scratch.name, "--nproc-per-node", ranks], *settings,
                                   environment=clean_environment(CONCERTO_JOIN_TOKEN=token))
