#!/usr/bin/env python3
"""concerto-launch under a real Slurm: both ways to start it, its failures, its signals, and the sbatch example."""
import json
import os
import pathlib
import re
import signal
import subprocess
import tempfile
import unittest

import etcd_process
from launching import LAUNCHER, PROGRAM, SOURCE, LaunchingTest
from ports import reserved_port
from slurm_cluster import CAN_BIND, SlurmCluster, reason_against

REASON = reason_against()


@unittest.skipIf(REASON is not None, f"SKIPPED: {REASON}")
class SlurmTest(LaunchingTest):
    @classmethod
    def setUpClass(cls):
        folder = tempfile.TemporaryDirectory(prefix="concerto_slurm_")
        cls.addClassCleanup(folder.cleanup)
        cls.cluster = SlurmCluster(folder.name)
        cls.addClassCleanup(cls.cluster.stop)
        cls.cluster.start()

    def srun(self, *words):
        return self.cluster.call("srun", *words, cwd=self.scratch)

    def test_one_launcher_a_node(self):
        finished = self.srun("-N1", "--ntasks-per-node=1", LAUNCHER, "--nproc-per-node", 2, "--", "sh", "-c",
                             "echo $CONCERTO_JOB $CONCERTO_RANK of $CONCERTO_WORLD_SIZE local $CONCERTO_LOCAL_RANK")
        self.assertEqual(finished.returncode, 0, finished.stderr)
        job = finished.stdout.split()[2]
        self.assertRegex(job, r"\Aslurm-\d+-0\Z")
        self.assertEqual(sorted(finished.stdout.splitlines()),
                         [f"[rank 0] {job} 0 of 2 local 0", f"[rank 1] {job} 1 of 2 local 1"])

    def test_what_each_task_of_a_step_would_start(self):
        plans = self.srun("-N2", "-n3", "--label", LAUNCHER, "--dry-run", "--", "true")
        self.assertEqual(plans.returncode, 0, plans.stderr)
        by_task = {}
        for line in plans.stdout.splitlines():
            task, _, text = line.partition(": ")
            by_task.setdefault(int(task), []).append(text)
        self.assertEqual(sorted(by_task), [0, 1, 2])
        for task, lines in by_task.items():
            self.assertIn(f"launchers   3, this is {task}", lines)
            self.assertIn(f"ranks       {task} to {task} of 3", lines)
            self.assertRegex("\n".join(lines), r"rendezvous  n1:2\d{4}\n")
        # Slurm fills the nodes as it likes; on the one with two tasks their local ranks differ.
        places = sorted("".join(line[-1] for line in lines if "CONCERTO_LOCAL_RANK" in line or
                                "CONCERTO_LOCAL_SIZE" in line) for lines in by_task.values())
        self.assertEqual(places, ["01", "02", "12"])

    def test_each_of_several_launchers_with_several_ranks(self):
        plans = self.srun("-N2", "--ntasks-per-node=1", "--label", LAUNCHER, "--nproc-per-node", 2, "--dry-run", "--",
                          "true")
        self.assertEqual(plans.returncode, 0, plans.stderr)
        self.assertIn("0: ranks       0 to 1 of 4\n", plans.stdout)
        self.assertIn("1: ranks       2 to 3 of 4\n", plans.stdout)

    def several(self):
        """Options of launchers on several nodes, whose names nobody here resolves."""
        return ["--join-file", "join", "--rendezvous", f"127.0.0.1:{reserved_port()}"]

    def test_two_nodes_of_two_ranks(self):
        finished = self.srun("-N2", "--ntasks-per-node=1", LAUNCHER, *self.several(), "--nproc-per-node", 2, "--", "sh",
                             "-c", "echo $CONCERTO_JOB $CONCERTO_RANK/$CONCERTO_WORLD_SIZE on $CONCERTO_NODE_RANK")
        self.assertEqual(finished.returncode, 0, finished.stderr)
        lines = sorted(finished.stdout.splitlines())
        job = lines[0].split()[2]
        self.assertEqual(lines, [f"[rank {rank}] {job} {rank}/4 on {rank // 2}" for rank in range(4)])

    def test_a_launcher_for_each_rank(self):
        finished = self.srun("-N2", "-n3", LAUNCHER, *self.several(), "--", "sh", "-c",
                             "echo $CONCERTO_RANK/$CONCERTO_WORLD_SIZE")
        self.assertEqual(finished.returncode, 0, finished.stderr)
        self.assertEqual(sorted(finished.stdout.splitlines()), [f"[rank {rank}] {rank}/3" for rank in range(3)])

    def test_a_failure_on_the_second_node_is_everybodys_status(self):
        finished = self.srun("-N2", "--ntasks-per-node=1", LAUNCHER, *self.several(), "--", "sh", "-c",
                             "[ $CONCERTO_RANK = 0 ] || exit 7; exec sleep 1000")
        self.assertEqual(finished.returncode, 7, finished.stderr)
        self.assertEqual(len(re.findall(r"error: node 1 \(.*\): rank 1 ", finished.stderr)), 2, finished.stderr)

    def test_a_failing_rank_is_the_steps_status(self):
        finished = self.srun("-N1", "-n1", LAUNCHER, "--nproc-per-node", 2, "--", "sh", "-c",
                             "[ $CONCERTO_RANK = 0 ] || exit 7; exec sleep 1000")
        self.assertEqual(finished.returncode, 7, finished.stderr)
        self.assertIn("ended with status 7", finished.stderr)

    def test_cancelling_the_job_reaches_the_ranks_and_leaves_none(self):
        script = self.scratch / "job"
        script.write_text(f"#!/bin/sh\nexec srun {LAUNCHER} --nproc-per-node 2 -- sh -c "
                          "'echo $$ > rank$CONCERTO_RANK; sleep 1000 & echo $! > child$CONCERTO_RANK; wait'\n")
        submitted = self.cluster.call("sbatch", "--parsable", "-N1", "-n1", "-o", "log", script, cwd=self.scratch)
        self.assertEqual(submitted.returncode, 0, submitted.stderr)
        numbers = self.await_files("rank0", "rank1", "child0", "child1")
        self.cluster.call("scancel", submitted.stdout.strip())
        self.assert_gone(*numbers)

    def submit_example(self, *command, nodes=1, options=("--wait",), **variables):
        path = f"{pathlib.Path(LAUNCHER).parent}:{os.environ['PATH']}"
        return self.cluster.call("sbatch", *options, "--parsable", f"--nodes={nodes}",
                                 SOURCE / "launcher/slurm/train.sbatch", *command, cwd=self.scratch,
                                 environment={"RANKS_PER_NODE": "2", "PATH": path,
                                              "CONCERTO_RENDEZVOUS": f"127.0.0.1:{reserved_port()}", **variables})

    def test_the_example(self):
        finished = self.submit_example("sh", "-c", "echo rank $CONCERTO_RANK trains")
        self.assertEqual(finished.returncode, 0, finished.stderr)
        job = finished.stdout.strip()
        self.assertEqual(sorted((self.scratch / f"concerto-{job}.log").read_text().splitlines()),
                         ["[rank 0] rank 0 trains", "[rank 1] rank 1 trains"])
        log = (self.scratch / "logs" / job / "rank-1.log").read_text()
        self.assertTrue(log.endswith("rank 1 trains\n"), log)

    def test_the_example_on_two_nodes(self):
        finished = self.submit_example("sh", "-c", "echo rank $CONCERTO_RANK trains", nodes=2)
        self.assertEqual(finished.returncode, 0, finished.stderr)
        log = (self.scratch / f"concerto-{finished.stdout.strip()}.log").read_text()
        lines = [line for line in log.splitlines() if not re.search("--rendezvous|waiting for", line)]
        self.assertEqual(sorted(lines), [f"[rank {rank}] rank {rank} trains" for rank in range(4)])
        self.assertEqual(list(self.scratch.glob(".concerto-join*")), [])

    def test_the_example_fails_as_its_ranks_do(self):
        self.assertEqual(self.submit_example("sh", "-c", "exit 9").returncode, 9)
        self.assertEqual(self.submit_example().returncode, 2)

    @unittest.skipUnless(CAN_BIND, "SKIPPED: Slurm binds tasks only where all of several processors may be used")
    def test_the_cpus_of_the_job_reach_the_ranks(self):
        # As on clusters that bind tasks: a step that does not ask for its CPUs then gets one.
        finished = self.submit_example("sh", "-c", "grep Cpus_allowed_list /proc/self/status >cpus$CONCERTO_RANK",
                                       nodes=2, options=("--wait", "--cpus-per-task=2"), SLURM_CPU_BIND="threads")
        self.assertEqual(finished.returncode, 0, finished.stderr)
        cpus = [(self.scratch / f"cpus{rank}").read_text() for rank in range(4)]
        self.assertNotEqual(cpus[0], cpus[1])
        self.assertNotEqual(cpus[2], cpus[3])

    def test_gpus_that_no_node_has_are_refused_at_once(self):
        finished = self.submit_example("true", options=("--gpus-per-node=2",))
        self.assertEqual(finished.returncode, 1)
        self.assertIn("Invalid generic resource", finished.stderr)

    def test_the_example_survives_a_killed_launcher(self):
        self.survive_the_loss_of(1)

    def test_with_etcd_the_example_survives_its_first_launcher_and_can_still_fail(self):
        if reason := etcd_process.why_not():
            print(reason)
            self.skipTest(reason)
        etcd = etcd_process.Etcd()
        self.addCleanup(etcd.remove)
        self.survive_the_loss_of(0, CONCERTO_RENDEZVOUS=etcd.address)
        self.assertEqual(self.submit_example("false", CONCERTO_RENDEZVOUS=etcd.address).returncode, 1)
        self.assertEqual(list(self.scratch.glob(".concerto-*")), [])

    def survive_the_loss_of(self, node, **variables):
        subprocess.run([PROGRAM, "synth", "--users=600", "--items=300", "--entries=20000", "--out=data"],
                       cwd=self.scratch, check=True, capture_output=True)
        (self.scratch / "run.toml").write_text(
            'data.train = "data/train.txt"\nmodel.rank = 4\noutput.model = "model"\nsolver.epochs = 100000\n'
            'cluster.dead_after_ms = 25000\nemulation.pace = 10\ncompute.threads = 1\n')
        job = self.submit_example("sh", "-c", "echo $PPID >launcher$CONCERTO_RANK; exec concerto train run.toml",
                                  nodes=2, options=(), RANKS_PER_NODE="1", LAUNCH_OPTIONS="--min-ranks 1",
                                  CUDA_VISIBLE_DEVICES="", **variables).stdout.strip()
        self.addCleanup(self.cluster.call, "scancel", job)
        log = self.scratch / f"concerto-{job}.log"
        lost, survivor = self.await_files(f"launcher{node}", f"launcher{1 - node}")
        self.await_that(lambda: "epoch 1/" in log.read_text(), "an epoch")
        os.kill(lost, signal.SIGKILL)
        self.await_that(lambda: "the job continues without it" in log.read_text(), "the verdict")
        os.kill(survivor, signal.SIGINT)
        self.await_that(lambda: "ExitCode=4:" in self.cluster.call("scontrol", "show", "job", job).stdout,
                        "the job's end")
        self.assertTrue((self.scratch / "model.partial/manifest.json").exists())

    def test_a_job_without_gpus_trains_is_requeued_and_trains_again(self):
        subprocess.run([PROGRAM, "synth", "--users=600", "--items=300", "--entries=20000", "--out=data"],
                       cwd=self.scratch, check=True, capture_output=True)
        config = ('data.train = "data/train.txt"\nmodel.rank = 8\nsolver.kind = "als"\noutput.model = "model"\n'
                  'output.report = "report.json"\ncluster.dead_after_ms = 25000\n')
        (self.scratch / "run.toml").write_text(config + "solver.epochs = 100000\n")
        job = self.submit_example("concerto", "train", "run.toml", nodes=2, options=("--cpus-per-task=2",),
                                  CUDA_VISIBLE_DEVICES="").stdout.strip()
        self.addCleanup(self.cluster.call, "scancel", job)
        log = self.scratch / f"concerto-{job}.log"

        def is_in(*states):
            said = self.cluster.call("scontrol", "show", "job", job).stdout
            return any(f"JobState={state}" in said for state in states)

        self.await_that(lambda: log.exists() and "epoch 2/100000" in log.read_text(), "the second epoch")
        self.assertEqual(self.cluster.call("scontrol", "requeue", job).returncode, 0)
        self.await_that(lambda: is_in("PENDING"), "the end of the first life")
        (self.scratch / "run.toml").write_text(config + "solver.epochs = 3\n")
        # Slurm would wait two minutes. Its nodes refuse the job within the second in which they ended it.
        self.assertEqual(self.cluster.call("scontrol", "update", f"job={job}", "StartTime=now+2").returncode, 0)
        self.await_that(lambda: is_in("COMPLETED", "FAILED"), "the end of the second life")
        text = log.read_text()
        self.assertTrue(is_in("COMPLETED"), text[-4000:])
        self.assertEqual(text.count("running on cpu"), 8)  # four ranks, and the log has both lives
        self.assertEqual(len(json.loads((self.scratch / "report.json").read_text())["epochs"]), 3)
        self.assertEqual(list(self.scratch.glob(".concerto-join*")), [])


if __name__ == "__main__":
    unittest.main()
