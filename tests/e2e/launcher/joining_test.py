#!/usr/bin/env python3
"""Launchers on two machines, which are network namespaces with host names of their own: how they come together, and
what they say when they cannot or when one is gone. Limits that must not be waited for are ten minutes."""
import os
import pathlib
import shutil
import signal
import subprocess
import sys
import unittest

from launching import LAUNCHER, SECONDS, LaunchingTest, clean_environment, without_reminders

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / "support"))
from two_machines import TwoMachines, obstacle

WHY_NOT = obstacle()
if WHY_NOT:
    print(f"SKIPPED: {WHY_NOT}", flush=True)

HOSTS = ("first", "second")
PORT = 4711
UNTIL_GO = "echo $$ > rank$CONCERTO_RANK; while [ ! -e go ]; do sleep 0.05; done"
# As a kubelet lays a Secret out.
MOUNT_SECRET = """
mount -t tmpfs none secret; mkdir secret/..1; install -m {mode} token secret/..1/token
ln -s ..1 secret/..data; ln -s ..data/token secret/token; mount -o remount,ro secret
"""


@unittest.skipIf(WHY_NOT, f"SKIPPED: {WHY_NOT}")
class JoiningTest(LaunchingTest):
    def setUp(self):
        super().setUp()
        self.machines = TwoMachines()
        self.addCleanup(self.machines.close)
        self.rendezvous = f"{self.machines.addresses[0]}:{PORT}"
        self.join = self.scratch / "join"

    def skip(self, why):
        print(f"SKIPPED: {why}", flush=True)
        self.skipTest(why)

    def start_on(self, machine, script="true", token=None, before="", **changed):
        """`before` runs in the launcher's shell; the rest are its options."""
        options = {"nnodes": 2, "node_rank": machine, "rendezvous": self.rendezvous, "join_limit": 600,
                   "lost_after": 600, **({} if token else {"join_file": "join"}), **changed}
        # Not by `ip netns exec`, which hides the control groups.
        process = subprocess.Popen(
            ["nsenter", f"--net=/run/netns/{self.machines.names[machine]}", "unshare", "--uts", "--mount", "sh", "-ec",
             f'hostname {HOSTS[machine]}\n{before}\nexec "$@"', "sh", LAUNCHER,
             *(f"--{name.replace('_', '-')}={value}" for name, value in options.items()), "--", "sh", "-c", script],
            cwd=self.scratch, text=True, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.PIPE,
            env=clean_environment(**({"CONCERTO_JOIN_TOKEN": token} if token else {})))
        self.addCleanup(self.end, process)
        return process

    def assert_ends(self, process, status, pattern=r"\A\Z"):
        err = without_reminders(process.communicate(timeout=SECONDS)[1])
        self.assertEqual(process.returncode, status, err)
        self.assertRegex(err, pattern)
        return err

    def assert_all_end(self, processes, *how):
        return [self.assert_ends(process, *how) for process in processes]

    def new_token(self):
        token = self.launch("--new-join-token").stdout
        self.assertRegex(token, r"\Aconcerto-token-[0-9a-f]{64}\n\Z")
        return token

    def test_a_token_made_in_advance_lets_in_those_who_have_it(self):
        token = self.new_token()
        script = '[ -z "$CONCERTO_JOIN_TOKEN" ]'
        first = self.start_on(0, script, token)
        self.assert_ends(self.start_on(1, script, self.new_token()), 2,
                         f"CONCERTO_JOIN_TOKEN: launcher 0 at {self.rendezvous} was not started with this join token")
        self.assert_ends(self.start_on(1, script, token, job="other"), 2, r"--job: .* --job local-\w+, not other\n")
        self.assert_all_end([first, self.start_on(1, script, token)], 0)
        self.assertEqual(list(self.scratch.iterdir()), [])

    def test_a_secrets_mount_is_taken_and_a_public_file_is_not(self):
        token, file = self.new_token(), self.scratch / "token"
        file.write_text(token)
        file.chmod(0o644)
        (self.scratch / "secret").mkdir()
        self.assert_all_end([self.start_on(machine, join_file="secret/token", before=MOUNT_SECRET.format(mode=mode))
                             for machine, mode in ((0, 440), (1, 644))], 0)
        self.assert_all_end([self.start_on(machine, join_file="token") for machine in (0, 1)], 2,
                            "it must have mode 600; .* in CONCERTO_JOIN_TOKEN or on a read-only mount\n")
        file.chmod(0o600)
        self.assert_all_end([self.start_on(machine, join_file="token") for machine in (0, 1)], 0)
        self.assertEqual(file.read_text(), token)

    def test_behind_a_firewall_all_say_what_they_wait_for_and_go_on_trying(self):
        if not shutil.which("nft"):
            self.skip("a firewall needs nft (Debian package nftables)")
        self.machines.open_only("22")
        first, second = [self.start_on(machine, "touch started") for machine in (0, 1)]
        stopped = self.start_on(1, token=self.new_token())
        without_file = self.start_on(1, join_file="elsewhere")
        self.await_words(first, f"waiting for launcher 1 to join at {self.rendezvous}")
        self.assertIn("its contents into CONCERTO_JOIN_TOKEN", self.await_words(without_file, "elsewhere: No such"))
        for process in (second, stopped):
            self.await_words(process, f"port {PORT} of {self.machines.addresses[0]} cannot be reached")
        for process in (stopped, without_file):
            process.send_signal(signal.SIGINT)
            self.assert_ends(process, 130, "stopped while waiting for the other launchers\n")
        self.assertFalse((self.scratch / "started").exists())
        subprocess.run([*self.machines.within(0), "nft", "delete", "table", "ip", "wall"], check=True)
        self.assert_all_end([first, second], 0)
        self.assertTrue((self.scratch / "started").exists())

    def test_a_signal_before_the_other_has_joined_frees_port_and_file(self):
        for number in (signal.SIGINT, signal.SIGTERM):
            first = self.start_on(0)
            self.await_that(self.join.exists, "the join file")
            first.send_signal(number)
            self.assert_ends(first, 128 + number, f"interrupted by {number.name} while waiting for other launchers\n")
            self.assertEqual(list(self.scratch.iterdir()), [])

    def test_the_join_file_goes_when_all_have_joined_and_a_second_jobs_stays(self):
        running = [self.start_on(machine, UNTIL_GO) for machine in (0, 1)]
        self.await_files("rank0", "rank1")
        self.assertFalse(self.join.exists())
        self.rendezvous = f"{self.machines.addresses[0]}:{PORT + 1}"
        later = self.start_on(0)
        self.await_that(self.join.exists, "the second job's file")
        (self.scratch / "go").touch()
        self.assert_all_end(running, 0)
        self.assert_all_end([later, self.start_on(1)], 0)

    def test_differing_ranks_a_machine_end_both(self):
        self.assert_all_end([self.start_on(machine, nproc_per_node=2 + machine) for machine in (0, 1)], 2,
                            r"\A.*launcher 0 has --nproc-per-node 2, launcher 1 has --nproc-per-node 3; .*\n\Z")

    def test_a_second_launcher_0_is_told_so_and_harms_nobody(self):
        first = self.start_on(0)
        self.await_that(self.join.exists, "the join file")
        twins = [self.start_on(machine, node_rank=0, join_file=file) for machine in (0, 1) for file in ("join", "own")]
        self.assert_all_end(twins, 1, f"another launcher 0 .* listening at {self.rendezvous}; .* unique --node-rank")
        self.assert_all_end([first, self.start_on(1)], 0)

    def test_a_second_launcher_1_is_told_so(self):
        token = self.new_token()
        running = [self.start_on(machine, UNTIL_GO, token) for machine in (0, 1)]
        self.await_files("rank0", "rank1")
        self.assert_ends(self.start_on(1, token=token), 1, "launcher 1 has already joined; .* unique --node-rank")
        (self.scratch / "go").touch()
        self.assert_all_end(running, 0)

    def test_a_successor_waits_out_the_job_that_is_ending(self):
        token = self.new_token()
        first = self.start_on(0, f"trap '' TERM; {UNTIL_GO}", token, grace=600)
        second = self.start_on(1, "until [ -e rank0 ]; do sleep 0.05; done; exit 7", token)
        self.await_words(first, "the job has failed")
        successor = self.start_on(1, token=token)
        self.await_words(successor, "the job at this address is shutting down")
        (self.scratch / "go").touch()
        self.assert_all_end([first, second], 7, "ended with status 7")
        self.assert_all_end([self.start_on(0, token=token), successor], 0)

    def test_sigterm_to_one_fails_all_where_that_is_asked_for(self):
        script = f"trap 'exit 0' TERM; exec 2>&-; {UNTIL_GO}"
        first, second = [self.start_on(machine, script, fail_on_sigterm="true") for machine in (0, 1)]
        self.await_files("rank0", "rank1")
        second.send_signal(signal.SIGTERM)
        self.await_words(first, "received SIGTERM")
        (self.scratch / "go").touch()
        self.assert_all_end([first, second], 143, "the job was stopped by SIGTERM")

    def test_an_error_is_shown_once_on_each_machine(self):
        script = '[ $CONCERTO_RANK = 3 ] || exec sleep 1000; echo "concerto: error: the cause" >&2; exit 2'
        processes = [self.start_on(machine, script, nproc_per_node=2) for machine in (0, 1)]
        for err in self.assert_all_end(processes, 2, r"error: node 1 \(second\): rank 3 "):
            self.assertEqual((err.count("the cause"), err.count("ended with")), (1, 1), err)

    def test_a_machine_that_is_stopped_is_named(self):
        script = f"trap 'exit 0' TERM; exec 2>&-; {UNTIL_GO}"
        first, second = [self.start_on(machine, script, nproc_per_node=2) for machine in (0, 1)]
        self.await_files("rank0", "rank1", "rank2", "rank3")
        second.send_signal(signal.SIGTERM)
        self.await_words(first, "node 1 (second) received SIGTERM and is stopping ranks 2 to 3")
        (self.scratch / "go").touch()
        self.assert_ends(first, 0)
        self.assert_ends(second, 0, "SIGTERM: forwarded to 2 workers")

    def test_a_machine_that_vanishes_is_named_though_ranks_fail_first(self):
        first, second = [self.start_on(machine, f"{UNTIL_GO}; exit 1", nproc_per_node=2, lost_after=10)
                         for machine in (0, 1)]
        self.await_files("rank0", "rank1", "rank2", "rank3")
        self.machines.cut()
        (self.scratch / "go").touch()
        self.assert_ends(first, 1, r"error: node 1 \(second\): lost the launcher and ranks 2 to 3: no heartbeat")
        self.assert_ends(second, 1, r"error: node 0 \(first\): lost the launcher, ranks 0 to 1 and the rendezvous")

    def test_a_rank_that_the_kernel_kills_for_memory(self):
        lines = pathlib.Path("/proc/self/cgroup").read_text().split()
        own = [line.split(":")[2] for line in lines if ":memory:" in line]
        group = pathlib.Path(f"/sys/fs/cgroup/memory{''.join(own)}/concerto-joining-{os.getpid()}")
        if not own or not os.access(group.parent, os.W_OK):
            self.skip("a limit of memory needs a control group of version 1 that may be written")
        group.mkdir()
        self.addCleanup(group.rmdir)
        self.addCleanup(self.await_that, lambda: not (group / "tasks").read_text(), "the group to be empty")
        (group / "memory.limit_in_bytes").write_text("256M")
        (group / "memory.swappiness").write_text("0")
        greedy = "echo 1000 > /proc/self/oom_score_adj; exec dd if=/dev/zero of=/dev/null bs=512M count=1"
        processes = [self.start_on(0, UNTIL_GO), self.start_on(1, greedy, before=f"echo $$ > {group}/cgroup.procs")]
        self.assert_all_end(processes, 137,
                            r"node 1 \(second\): rank 1 .* out of memory, killed at the limit of 256 MiB")

    def test_too_few_descriptors_for_a_thousand_launchers_are_said_first(self):
        self.assert_ends(self.start_on(0, nnodes=1024, before="ulimit -n 1024"), 1,
                         "open files: with 1024 launchers and 1024 workers, launcher 0 needs 2080 .* limit is 1024")


if __name__ == "__main__":
    unittest.main()
