#!/usr/bin/env python3
"""The exit status and the files agree: with full disks, kills without an atomic exchange, and changes of keys."""
import os
import shlex
import shutil
import stat
import subprocess
import unittest

from elastic_jobs import ElasticJobsTest, fault_library
from launching import LAUNCHER, PROGRAM, clean_environment
from long_runs import long_only
from training_jobs import train_command

# Refuses RENAME_EXCHANGE as NFS does, and kills the process after the rename with the number KILL_AFTER.
NFS = r"""
#include <cerrno>
#include <csignal>
#include <cstdlib>
#include <sys/syscall.h>
#include <unistd.h>
extern "C" int renameat2(int, const char*, int, const char*, unsigned) { errno = EINVAL; return -1; }
extern "C" int rename(const char* from, const char* to) {
  static int calls = 0;
  const long result = syscall(SYS_renameat2, -100, from, -100, to, 0);
  if (++calls == atoi(getenv("KILL_AFTER"))) raise(SIGKILL);
  return result;
}
"""


class StatusesTest(ElasticJobsTest):
    def setUp(self):
        super().setUp()
        self.train(0, "solver.epochs=1")
        self.old = self.factors()
        (self.scratch / "tmp").mkdir()

    def shell(self, line, **environment):
        return subprocess.run(line, shell=True, cwd=self.scratch, text=True, capture_output=True,
                              env=clean_environment(TMPDIR=str(self.scratch / "tmp"), **environment))

    def training(self, ranks, *settings, options=()):
        launcher = [LAUNCHER, "--nproc-per-node", str(ranks), *options, "--"] if ranks else []
        return shlex.join([*launcher, *train_command("solver.epochs=2", *settings)])

    def with_fault(self, fault, line):
        self.with_faults({})
        return self.shell(line, LD_PRELOAD=fault_library(), DISK_FAULT=fault, ASAN_OPTIONS="verify_asan_link_order=0")

    def assert_replaced(self, finished):
        self.assertEqual(finished.returncode, 0, finished.stderr)
        self.assertTrue(self.factors() != self.old)
        self.train(0, "solver.epochs=1")

    @long_only
    def test_a_full_disk_for_any_other_output_is_a_warning(self):
        for ranks in (0, 2):
            for name in ("report.json", "run.html", "snaps"):
                with self.subTest(ranks=ranks, name=name):
                    shutil.rmtree(self.scratch / "snaps", ignore_errors=True)
                    finished = self.with_fault(f"enospc {4 if name == 'snaps' else 1} {name}", self.training(
                        ranks, "--page", "run.html", "output.checkpoints=snaps", "output.checkpoint_every=1"))
                    self.assertIn("warning: ", finished.stderr)
                    self.assertEqual((self.scratch / name).exists(), name == "snaps")
                    self.assert_replaced(finished)
            for redirection in (">/dev/full", "2>/dev/full"):
                with self.subTest(ranks=ranks, redirection=redirection):
                    self.assert_replaced(self.shell(f"{self.training(ranks)} {redirection}"))
        (self.scratch / "logs").mkdir()
        (self.scratch / "logs/rank-0.log").symlink_to("/dev/full")
        self.assert_replaced(self.shell(self.training(2, options=("--log-dir", "logs"))))

    def test_an_error_at_each_step_of_publishing_loses_neither_model(self):
        self.train(0, "solver.epochs=2", "output.model=new")
        for step in range(1, 99):
            finished = self.with_fault(f"eio {step} out", self.training(0))
            if "disk fault" not in finished.stderr:
                break
            if finished.returncode == 0:
                self.assert_replaced(finished)
                continue
            self.assertEqual(finished.returncode, 1, finished.stderr)
            self.assertTrue(self.factors() == self.old)
            kept = finished.stderr.split("kept in ")[1].strip()
            self.assertTrue(kept.startswith("out/model.unpublished") and self.factors(kept) == self.factors("new"))
        self.assertGreater(step, 10)

    def test_a_full_disk_for_the_model_keeps_it_in_the_temporary_directory(self):
        for ranks in (0, 2):
            finished = self.with_fault("enospc 3 out/", self.training(ranks))
            self.assertEqual((finished.returncode, self.outputs()), (1, ["model"]), finished.stderr)
            self.assertTrue(self.factors() == self.old)
            kept = finished.stderr.split("kept in ")[1].split()[0]
            self.assertTrue(kept.startswith(str(self.scratch / "tmp")))
            self.call(PROGRAM, "recommend", kept, "--users", 1)

    def test_a_path_that_is_taken_during_the_run(self):
        # The shell records the status of each worker, and ignores the signals that the launcher sends to both.
        job = self.start_job(2, script='trap : INT TERM; "$@"; s=$?; echo $s > status.$CONCERTO_RANK; exit $s')
        job.await_epoch()
        (self.scratch / "out/model.partial").mkdir()
        (self.scratch / "out/model.partial/notes.txt").write_text("mine")
        job.process.send_signal(2)
        self.assertIn("the new model is kept in out/model.partial.unpublished", job.await_end(2))
        self.assertEqual(self.await_files("status.0", "status.1"), [2, 2])
        self.call(PROGRAM, "recommend", "out/model.partial.unpublished", "--users", 1)

    def test_a_kill_after_each_rename_on_nfs_leaves_a_model_for_readers_and_the_next_run(self):
        self.with_faults({})
        subprocess.run(["g++", "-shared", "-fPIC", "-xc++", "-", "-o", self.scratch / "nfs.so"], input=NFS, text=True,
                       check=True)
        (self.scratch / "link").symlink_to("out/model")
        lists = self.call(PROGRAM, "recommend", "out/model", "--users", 1).stdout
        for step in (1, 2, 3):
            killed = self.shell("exec " + self.training(0), LD_PRELOAD=str(self.scratch / "nfs.so"),
                                KILL_AFTER=str(step),
                                ASAN_OPTIONS="verify_asan_link_order=0")
            self.assertEqual(killed.returncode, -9)
            for path in ("out/model", "out/model/", "link"):
                self.assertEqual(self.call(PROGRAM, "recommend", path, "--users", 1).stdout == lists, step == 1)
                self.call(PROGRAM, "inspect", path)
            self.train(0, "solver.epochs=1", 'output.publish_if=["entries > 5 * previous"]', status=3)
            self.assertLessEqual(set(self.outputs()), {"model", ".model.turn"})
            self.assertEqual(self.factors() == self.old, step == 1)
            self.train(0, "solver.epochs=1")

    def test_a_key_is_not_changed_under_a_run(self):
        for name in ("old.key", "new.key"):
            self.call(PROGRAM, "key", "new", name)
        key = ("--at-rest-key", "old.key")
        self.call(PROGRAM, "prepare", "text/train.txt", "--test", "text/test.txt", "--out", "data", *key)
        self.train(0, "solver.epochs=1", *key)
        job = self.start_job(2, "output.checkpoints=snaps", "output.checkpoint_every=1", *key)
        job.await_line("checkpoint .* is written")
        for path in ("out/model", "out", "snaps", "data"):
            refused = self.call(PROGRAM, "key", "change", path, *key, "--to", "new.key", status=2)
            self.assertIn("is using", refused.stderr)
        job.process.send_signal(2)
        job.await_end(4)
        self.call(PROGRAM, "key", "change", "out", "snaps", "data", *key, "--to", "new.key")

    def test_what_is_replaced_keeps_its_mode_and_group(self):
        self.call(PROGRAM, "token", "new", "tokens", "a")
        paths = [self.scratch / name for name in ("tokens", "report.json", "out/model", "out/model/manifest.json")]
        for path in paths:
            os.chown(path, -1, 65532 if os.geteuid() == 0 else -1)
            path.chmod(0o750 if path.is_dir() else 0o640)

        def access():
            return [(stat.S_IMODE(path.stat().st_mode), path.stat().st_gid) for path in paths]

        before = access()
        lines = ("umask 077", f"{PROGRAM} token new tokens b", f"{PROGRAM} token revoke tokens a", self.training(0))
        self.assertEqual((self.shell(" && ".join(lines)).returncode, access()), (0, before))

    def test_a_token_that_cannot_be_printed_is_not_added(self):
        self.assertEqual(self.shell(f"{PROGRAM} token new tokens lost >/dev/full").returncode, 1)
        self.assertNotIn("lost", self.call(PROGRAM, "token", "list", "tokens").stdout)


if __name__ == "__main__":
    unittest.main()
