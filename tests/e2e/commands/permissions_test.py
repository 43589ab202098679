#!/usr/bin/env python3
"""An output is no more readable than the files that it came from, and a replaced one keeps its mode."""
import os
import stat
import subprocess
import unittest

from program import PROGRAM, ProgramTest

SMALL = ("--objective", "implicit", "--factors", 4)
OTHER_GROUP = 4321


class PermissionsTest(ProgramTest):
    def setUp(self):
        super().setUp()
        self.addCleanup(os.umask, os.umask(0o022))
        lines = "".join(f"c{user},p{user % 5 + 5 * k}\n" for user in range(60) for k in range(user % 3, 9))
        self.log = self.write("log.csv", "user,item\n" + lines)
        self.catalog = self.write("catalog.csv", "item,kind\n" + "".join(f"p{k},k{k % 5}\n" for k in range(50)))
        self.more = self.write("more.csv", "user,item\nnew,p1\nnew,p6\n")

    def files(self, name):
        path = self.scratch / name
        found = [one for one in (path, *path.rglob("*")) if one.is_file() and not one.name.startswith(".")]
        self.assertTrue(found, name)
        return found

    def modes(self, name):
        return {stat.S_IMODE(path.stat().st_mode) for path in self.files(name)}

    def test_the_mode_of_a_new_model_follows_the_least_readable_input(self):
        for number, (log, catalog, expected) in enumerate(((0o644, 0o644, 0o644), (0o600, 0o644, 0o600),
                                                           (0o644, 0o640, 0o640), (0o640, 0o400, 0o600))):
            self.log.chmod(log)
            self.catalog.chmod(catalog)
            self.run_well("train", "log.csv", "--item-features", "catalog.csv", *SMALL, "--out", f"m{number}")
            self.assertEqual(self.modes(f"m{number}"), {expected})

    def test_everything_that_derives_from_a_private_log_is_private(self):
        self.log.chmod(0o600)
        (self.scratch / "empty").mkdir()
        commands = {"m": ("train", "log.csv", *SMALL, "--set", "output.checkpoints=checkpoints",
                          "--set", "output.checkpoint_every=1"),
                    "empty": ("train", "log.csv", *SMALL),
                    "versioned": ("train", "log.csv", *SMALL, "--set", "output.tag=first"),
                    "prepared": ("prepare", "log.csv"),
                    "of_prepared": ("train", "prepared", *SMALL),
                    "warm": ("train", "more.csv", *SMALL, "--set", "model.warm_start=m"),
                    "updated": ("update", "m", "more.csv"),
                    "exported": ("export", "versioned", "--output-format", "npy"),
                    "lists.tsv": ("recommend", "m", "--users", "all")}
        for out, command in commands.items():
            with self.subTest(out):
                self.run_well(*command, "--out", out)
                self.assertEqual(self.modes(out), {0o600})
        self.assertEqual(self.modes("checkpoints"), {0o600})

    def test_the_workers_of_a_job_write_a_private_model(self):
        self.log.chmod(0o600)
        subprocess.run([os.environ["CONCERTO_LAUNCH"], "--nproc-per-node", "2", "--", PROGRAM, "train", "log.csv",
                        *map(str, SMALL), "--out", "m"], cwd=self.scratch, check=True, capture_output=True)
        self.assertEqual(self.modes("m"), {0o600})

    def test_the_candidate_of_a_private_model_is_private(self):
        self.run_well("train", "log.csv", *SMALL, "--out", "m")
        for path in self.files("m"):
            path.chmod(0o600)
        self.run_well("train", "log.csv", *SMALL, "--out", "m", "--follow", "once", "--split", 0.1,
                      "--set", 'output.publish_if=["entries > 0"]')
        self.assertEqual(self.modes("m") | self.modes("m.follow/candidate"), {0o600})

    def test_one_private_part_makes_the_model_private(self):
        (self.scratch / "parts").mkdir()
        self.log.rename(self.scratch / "parts/part-0.csv")
        self.more.rename(self.scratch / "parts/part-1.csv").chmod(0o600)
        for out, data in (("of_folder", "parts"), ("of_pattern", "parts/*.csv")):
            self.run_well("train", data, *SMALL, "--out", out)
            self.assertEqual(self.modes(out), {0o600})

    def test_a_replaced_model_or_version_keeps_its_mode(self):
        for out, tags in (("m", ("", "")), ("versioned", ("first", "second"))):
            self.log.chmod(0o600)
            self.run_well("train", "log.csv", *SMALL, "--out", out, "--set", f"output.tag={tags[0]}")
            subprocess.run(["chmod", "-R", "g+rX", out], cwd=self.scratch, check=True)
            for mode in (0o600, 0o644):
                self.log.chmod(mode)
                self.run_well("train", "log.csv", *SMALL, "--out", out, "--set", f"output.tag={tags[1] and mode}")
                self.assertEqual(self.modes(out), {0o640})

    @unittest.skipUnless(os.geteuid() == 0, "SKIPPED: only root can give a file to any group")
    def test_only_the_group_of_the_inputs_keeps_its_access(self):
        os.chown(self.log, -1, OTHER_GROUP)
        self.log.chmod(0o640)
        self.run_well("train", "log.csv", *SMALL, "--out", "m")
        self.assertEqual((self.modes("m"), {path.stat().st_gid for path in self.files("m")}), ({0o640}, {OTHER_GROUP}))
        self.more.chmod(0o640)
        self.run_well("update", "m", "more.csv", "--out", "updated")
        self.assertEqual(self.modes("updated"), {0o600})


if __name__ == "__main__":
    unittest.main()
