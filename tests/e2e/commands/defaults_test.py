#!/usr/bin/env python3
"""Options and configuration files have the same defaults, and a tuned file must say which ones it was tuned with."""
import json
import shutil
import unittest

from program import ProgramTest

BASE = 'data.train = "data/train.txt"\noutput.model = "m"\nmodel.rank = 4\n'
CHECKPOINTS = 'output.checkpoints = "checkpoints"\noutput.checkpoint_every = 1\noutput.checkpoint_keep = 20\n'


class DefaultsTest(ProgramTest):
    def setUp(self):
        super().setUp()
        self.run_well("synth", "--users", 300, "--items", 200, "--entries", 9000, "--out", "data")

    def solver(self):
        config = json.loads((self.scratch / "m/manifest.json").read_text())["config"]
        return config["solver"]["kind"], config["model"]["biases"]

    def test_a_file_gives_the_model_of_the_same_options(self):
        cases = (("", (), ()),
                 ('model.objective = "implicit"', (), ("--objective", "implicit")),
                 ("", ("--regularization", 0.3), ("--regularization", 0.3)),
                 ('model.regularization = 0.3\nmodel.defaults = "auto"', (), ("--regularization", 0.3)),
                 ("solver.learning_rate = 0.03", ("--set", "model.defaults=auto"),
                  ("--set", "solver.learning_rate=0.03")))
        for lines, beside_file, options in cases:
            with self.subTest(lines=lines, beside_file=beside_file):
                self.run_well("train", self.write("run.toml", BASE + lines), *beside_file)
                self.run_well("train", "data/train.txt", "--factors", 4, "--out", "plain", *options)
                self.assertEqual(self.digests("m"), self.digests("plain"))
                self.assertIn("seen_trained_items.bin", self.digests("m"))

    def test_a_tuned_file_is_refused_until_it_names_its_defaults(self):
        for line in ("model.regularization = 0.05", "solver.learning_rate = 0.05"):
            self.write("run.toml", f"{BASE}{line}\n")
            finished = self.call("train", "run.toml")
            self.assertEqual(finished.returncode, 2)
            self.assertRegex(finished.stderr, rf'run.toml:4: {line.split()[0]} needs model.defaults.*"fixed".*"auto"')
            self.assertFalse((self.scratch / "m").exists())
            self.run_well("train", "run.toml", "--set", f"{line.split()[0]}=")
            shutil.rmtree(self.scratch / "m")
        self.run_well("train", self.write("run.toml", BASE + 'model.regularization = 0.05\nmodel.defaults = "fixed"'))
        self.assertEqual(self.solver(), ("als", False))

    def test_a_resumed_run_has_the_defaults_of_its_checkpoint(self):
        self.write("run.toml", BASE + CHECKPOINTS + "model.regularization = 0.05\n")
        self.run_well("train", "run.toml", "--set", "model.defaults=fixed")
        expected = self.digests("m")
        self.assertEqual(self.call("train", "run.toml", "--auto-resume").returncode, 2, "that would be a new run")
        for flag in ("--resume", "--auto-resume"):
            for later in sorted((self.scratch / "checkpoints").glob("*-epoch-*"))[1:]:
                shutil.rmtree(later)
            self.run_well("train", "run.toml", flag, "--report", "report.json")
            self.assertEqual(json.loads((self.scratch / "report.json").read_text())["snapshots"]["resumed_epoch"], 1)
            self.assertEqual((self.digests("m"), self.solver()), (expected, ("als", False)))


if __name__ == "__main__":
    unittest.main()
