#!/usr/bin/env python3
"""What surrounds a run: a CPU quota, a memory limit, a small disk, a read-only root, and two machines that share no
file system. Control groups, mounts and namespaces are real, and the test's own."""
import os
import pathlib
import re
import shutil
import signal
import subprocess
import sys
import unittest

from launching import LAUNCHER, PROGRAM, SECONDS, LaunchingTest, clean_environment

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / "support"))
from two_machines import TwoMachines, obstacle

CONFIG = """
[data]
train = "data/train.txt"
test = "data/test.txt"
[model]
rank = 32
[solver]
epochs = 1
[compute]
backend = "cpu"
[cluster]
meet_limit_ms = 600000
dead_after_ms = 20000
[output]
model = "out/model"
"""
TRAIN = (PROGRAM, "train", "run.toml")
DOCTOR = (PROGRAM, "doctor", "run.toml")
TWO_RANKS = (LAUNCHER, "--nproc-per-node", "2", "--")


def after(script):
    """The words that, put before a command, run this script first."""
    return ("sh", "-ec", script + '; exec "$@"', "sh")


class SurroundingsTest(LaunchingTest):
    def setUp(self):
        super().setUp()
        self.call(PROGRAM, "synth", "--users", "900", "--items", "400", "--entries", "20000", "--out", "data")
        (self.scratch / "out").mkdir()
        (self.scratch / "run.toml").write_text(CONFIG)

    def skip(self, why):
        print(f"SKIPPED: {why}", flush=True)
        self.skipTest(why)

    def begin(self, *command):
        process = subprocess.Popen(command, cwd=self.scratch, text=True, stdin=subprocess.DEVNULL,
                                   stdout=subprocess.PIPE, stderr=subprocess.STDOUT, env=clean_environment())
        self.addCleanup(self.end, process)
        return process

    def call(self, *command, status=0):
        """All that it says."""
        process = self.begin(*command)
        said, _ = process.communicate(timeout=SECONDS)
        self.assertEqual(process.returncode, status, said)
        return said

    def await_line(self, process, words):
        seen = []
        while not seen or words not in seen[-1]:
            seen.append(process.stdout.readline())
            self.assertTrue(seen[-1], seen)

    def require_mounts(self):
        tried = subprocess.run(["unshare", "--mount", "--uts", "mount", "-t", "tmpfs", "none", self.scratch / "out"],
                               capture_output=True)
        if tried.returncode != 0:
            self.skip("file systems of a test's own need root: unshare and mount are refused")


class ControlGroupTest(SurroundingsTest):
    def within_group(self, controller, version_1, version_2):
        """Words that run a command in a new group below this process's own, with a (file, limit) of either version."""
        names = {kind: line.split(":", 2)[2] for line in pathlib.Path("/proc/self/cgroup").read_text().splitlines()
                 for kind in line.split(":")[1].split(",")}
        kind, (file, limit) = (controller, version_1) if controller in names else ("", version_2)
        group = pathlib.Path(f"/sys/fs/cgroup/{kind}{names.get(kind, '')}") / self.scratch.name
        try:
            group.mkdir()
            self.addCleanup(self.await_that, lambda: subprocess.run(["rmdir", group]).returncode == 0, "an empty group")
            with open(group / file, "r+") as opened:
                opened.write(str(limit))
        except OSError as error:
            self.skip(f"no control group with a limit of {controller} can be made: {error}")
        return after(f"echo $$ > '{group}/cgroup.procs'")

    def test_threads_follow_a_quota_and_say_so(self):
        within = self.within_group("cpu", ("cpu.cfs_quota_us", 90000), ("cpu.max", "90000 100000"))
        reason = r"1 thread: a CPU quota of 0\.9 on \d+ CPU cores?"
        self.assertRegex(self.call(*within, *TRAIN), rf"running on cpu: 1 thread.*\n.* {reason}\n")
        self.assertRegex(self.call(*within, *TWO_RANKS, *TRAIN), rf"\[rank 1\] .* {reason}, shared by 2 workers\n")
        self.assertRegex(self.call(*within, PROGRAM, "doctor"), rf"ok +threads +{reason}\n")
        self.assertIn("running on cpu: 3 threads", self.call(*within, *TRAIN, "--set", "compute.threads=3"))

    def test_ranks_that_would_fit_one_at_a_time_are_refused(self):
        large = ("--set", "data.users=500000", "--set", "model.rank=256")
        page, _ = self.begin(*TWO_RANKS, *DOCTOR, *large).communicate(timeout=SECONDS)
        of_one = float(re.search(r"needs about ([\d.]+) GiB more for each of 2 workers", page)[1]) * 2**30
        if not re.search(r"ok +memory", page):
            self.skip("the machine has less memory than the limit that is to be tested")
        limit = int(1.5 * of_one)
        within = self.within_group("memory", ("memory.limit_in_bytes", limit), ("memory.max", limit))
        said = self.call(*within, *TWO_RANKS, *TRAIN, *large, status=2)
        self.assertRegex(said, r"error: memory: training .* to each of the 2 workers that share the memory limit of "
                               r".* GiB "
                               rf"on {re.escape(os.uname().nodename)}; .*lower model.rank to \d+ or raise that limit")
        self.assertNotIn("completed the rendezvous", said)
        self.assertRegex(self.call(*within, *TWO_RANKS, *DOCTOR, *large, status=1),
                         r"problem +memory .* within a limit of ")


class OneMachineTest(SurroundingsTest):
    def on_disk(self, kibibytes, then="true"):
        self.require_mounts()
        return ("unshare", "--mount", *after(f"mount -t tmpfs -o size={kibibytes}k none out; {then}"))

    def test_a_small_disk_is_refused_with_advice_that_works(self):
        config = self.scratch / "run.toml"  # The seen items alone would fill this disk.
        config.write_text(config.read_text().replace("[output]\n", "[output]\nkeep_seen = false\n"))
        said = self.call(*self.on_disk(128), *TRAIN, status=2)
        self.assertRegex(said, r"error: output.model: the model needs .* KiB, and 128.0 KiB is free in /.*/out; ")
        self.assertNotIn("epoch 1", said)
        self.assertRegex(self.call(*self.on_disk(128), *DOCTOR, status=1), r"problem +disk +the model needs ")
        more, rank = re.search(r"free up (\d+)\.\d KiB, lower model.rank to (\d+)", said).groups()
        self.call(*self.on_disk(128), *TRAIN, "--set", f"model.rank={rank}")
        self.call(*self.on_disk(128 + int(more)), *TRAIN)

    def test_a_disk_without_a_block_to_spare_takes_one_model_and_no_second(self):
        self.call(*TRAIN)
        old = (self.scratch / "out/model").rename(self.scratch / "old")
        page = os.sysconf("SC_PAGESIZE")
        exact = sum(-(-file.stat().st_size // page) for file in old.iterdir()) * page // 1024
        self.call(*self.on_disk(exact), *TRAIN)
        said = self.call(*self.on_disk(exact + 64, "cp -r old out/model"), *TRAIN, status=2)
        self.assertIn("the old model is kept until the new one is complete", said)

    def test_doctor_is_a_health_check_for_a_nameless_user_on_a_read_only_root(self):
        self.require_mounts()
        # The program is run by its descriptor, since that user may not be able to reach its folder.
        closed = after(f"exec 3< '{PROGRAM}'; cd /; mount -o remount,bind,ro /")
        nameless = ("setpriv", "--reuid", "54321", "--regid", "54321", "--clear-groups")
        if subprocess.run(["unshare", "--mount", *closed, *nameless, "test", "-x", "/proc/self/fd/3"]).returncode != 0:
            self.skip("the program cannot be run by another user on a read-only root")
        bare = ("env", "-i", "ASAN_OPTIONS=detect_leaks=0")  # the search for leaks needs the right to trace
        page = self.call("unshare", "--mount", *closed, *nameless, *bare, "/proc/self/fd/3", "doctor")
        self.assertIn("\n0 problems, 0 warnings\n", page)

    def test_a_rank_that_waits_for_the_others_ends_when_it_is_asked_to(self):
        process = self.begin(LAUNCHER, "--grace", "600", *TWO_RANKS[1:],
                             *after('[ "$CONCERTO_RANK" = 0 ] || exec sleep 600'), *TRAIN)
        self.await_line(process, "running on cpu")
        process.send_signal(signal.SIGTERM)
        said, _ = process.communicate(timeout=SECONDS)
        self.assertRegex(said, "error: stopped .*; nothing was saved")
        self.assertEqual(list((self.scratch / "out").iterdir()), [])


class NothingSharedTest(SurroundingsTest):
    """The machines are called first and second. The second has folders data and out of its own."""

    def setUp(self):
        super().setUp()
        self.require_mounts()
        if why := obstacle():
            self.skip(why)
        self.machines = TwoMachines()
        self.addCleanup(self.machines.close)
        shutil.copytree(self.scratch / "data", self.scratch / "copy")
        (self.scratch / "hosts").write_text("127.0.0.1 localhost\n127.0.1.1 first second\n")
        self.model = f"first:{self.scratch.resolve()}/out/model"

    def begin_on_both(self, *command, ranks=1, on_first="true"):
        own = {"first": on_first, "second": "mount --bind copy data; mount -t tmpfs -o size=4k none out"}
        return [self.begin(*self.machines.within(machine), "unshare", "--mount", "--uts",
                           *after(f"hostname {name}; mount --bind hosts /etc/hosts; {mounts}"),
                           LAUNCHER, "--nnodes", "2", "--node-rank", str(machine), "--nproc-per-node", str(ranks),
                           "--rendezvous", f"{self.machines.addresses[0]}:4711", "--join-file", "join",
                           "--grace", "600", "--", *command)
                for machine, (name, mounts) in enumerate(own.items())]

    def said_by(self, processes, status):
        said = [process.communicate(timeout=SECONDS)[0] for process in processes]
        self.assertEqual(processes[0].returncode, status, "".join(said))
        return said

    def on_both(self, *command, status=0, **how):
        return self.said_by(self.begin_on_both(*command, **how), status)

    def test_every_machine_is_told_once_where_the_model_is(self):
        first, second = self.on_both(*TRAIN, ranks=2)
        self.assertEqual(re.findall("the model is at (.*)", first), [self.model])
        self.assertEqual(re.findall("the model is at (.*)", second),
                         [f"{self.model}, in a directory that is not shared with this machine"])
        self.assertTrue((self.scratch / "out/model/manifest.json").exists())

    def test_also_of_one_that_is_refused_or_partial(self):
        self.call(*TRAIN)
        _, second = self.on_both(*TRAIN, "--set", 'output.publish_if=["rmse <= 0.001"]', status=3)
        self.assertIn(f"warning: no model was written to {self.model}: ", second)
        processes = self.begin_on_both(*TRAIN, "--set", "solver.epochs=1000000")
        self.await_line(processes[0], "epoch 2/")
        processes[0].send_signal(signal.SIGTERM)
        self.assertIn(f"the last complete epoch is at {self.model}.partial, ", self.said_by(processes, 4)[1])

    def test_a_small_disk_of_the_first_ends_both_before_training(self):
        first, second = self.on_both(*TRAIN, on_first="mount -t tmpfs -o size=64k none out", status=2)
        self.assertIn("error: output.model: the model needs ", first)
        self.assertNotIn("completed the rendezvous", first + second)

    def test_a_held_out_file_that_differs_is_named(self):
        test = self.scratch / "copy/test.txt"
        test.write_text("".join(test.read_text().splitlines(keepends=True)[:-1]))
        self.call(PROGRAM, "prepare", "data/train.txt", "--out", "prepared")
        self.assertRegex("".join(self.on_both(*TRAIN, status=2)), r"error: data\.test: .*do not match")
        said = self.on_both(*TRAIN, "--set", "data.train=prepared", "--set", "data.test=copy/test.txt",
                            "--set", "data.validation=data/test.txt", status=2)
        self.assertRegex("".join(said), r"error: data\.validation: .*do not match")
        page, _ = self.on_both(*DOCTOR, status=1)
        self.assertRegex(page, r"problem +data +rank 1: data.test on second \(\d+ entries\) differs from the file on ")

    def test_doctor_says_one_thing_of_the_folder(self):
        page, _ = self.on_both(*DOCTOR, "--set", "cluster.ports=4711-4715", ranks=2)
        self.assertIn("  ranks 2-3 on second\n", page)
        self.assertIn(f"first resolves to 127.0.1.1; other machines connect to {self.machines.addresses[0]}\n", page)
        self.assertRegex(page, r"ok +ports +2 workers need up to 2 ports in 4711-4715, ")
        self.assertRegex(page, r"warning +output +ranks 2-3: cannot access /.*/out on first; ")
        self.assertNotIn("is shared", page)

    def test_doctor_advises_what_encrypts(self):
        page, _ = self.on_both(*DOCTOR, "--set", "cluster.collectives=gloo", status=1)
        self.assertRegex(page, r'problem +encryption .* unencrypted .*\n.* fix: set cluster.collectives = "channel" ')

    def test_doctor_names_the_port_behind_a_firewall(self):
        rules = ("add table inet wall; add chain inet wall in { type filter hook input priority 0; }; "
                 "add rule inet wall in tcp dport 4712-4719 drop")
        if subprocess.run([*self.machines.within(0), "nft", rules]).returncode != 0:
            self.skip("a firewall needs nft (nftables)")
        page, _ = self.on_both(*DOCTOR, "--set", "cluster.ports=4712-4719", status=1)
        self.assertRegex(page, r"problem +links .*first.*471[2-9].*\n.* fix: .*firewall")

    def test_doctor_counts_free_ports(self):
        holding = ("import socket, subprocess, sys; held = socket.create_server(('', 4712)); "
                   "sys.exit(subprocess.call(sys.argv[1:]))")
        page = self.call(*self.machines.within(0), sys.executable, "-c", holding, *DOCTOR,
                         "--set", "cluster.ports=4712-4712", "--set", "replication.level=eventual", status=1)
        self.assertRegex(page, r"problem +ports +a worker needs up to 1 port in 4712-4712, which has 0 free\n")


if __name__ == "__main__":
    unittest.main()
