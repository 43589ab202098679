#!/usr/bin/env python3
"""Which runs get the preconditioned iteration, and when they end."""
import json
import os
import shutil
import subprocess
import unittest

from program import PROGRAM, SECONDS, ProgramTest

TRAIN = ("train", "data/train.txt", "--objective", "implicit", "--out", "m", "--report", "report.json",
         "--set", "compute.backend=cpu")
CHECKPOINTS = ("output.checkpoints=snapshots", "output.checkpoint_every=1", "output.checkpoint_keep=20")


class ConvergenceTest(ProgramTest):
    def setUp(self):
        super().setUp()
        self.run_well("synth", "--users", 1500, "--items", 600, "--entries", 60000, "--implicit", "--out", "data")

    def train(self, *settings):
        self.run_well(*TRAIN, *(word for one in settings for word in (("--set", one) if "=" in one else (one,))))
        return json.loads((self.scratch / "report.json").read_text())

    def test_the_default_ends_sooner_with_the_loss_of_the_plain_iteration(self):
        plain, default = self.train("solver.inner=cg"), self.train()
        self.assertEqual((len(plain["epochs"]), plain["final"]["converged"]), (15, False))
        self.assertEqual((default["final"]["ended"], default["final"]["converged"]), ("epochs", True))
        self.assertLessEqual(len(default["epochs"]), 10)
        self.assertLess(default["final"]["loss"], 1.0002 * plain["final"]["loss"])
        expected = self.digests("m")
        for setting in (f"solver.epochs={len(default['epochs'])}", "compute.threads=3", "evaluate.every=0"):
            self.train(setting)
            self.assertEqual(self.digests("m"), expected, setting)
        self.assertEqual(len(self.train("solver.epochs=15")["epochs"]), 15)

    def test_settings_of_the_plain_iteration_keep_it(self):
        for setting in ("solver.cg_steps=3", "solver.cg_tolerance=0", "solver.momentum=0", "solver.accelerate=false",
                        "model.regularization=0.01"):
            report = self.train(setting, "model.defaults=fixed")
            self.assertEqual((report["config"]["solver"]["inner"], len(report["epochs"])), ("cg", 15), setting)
        chosen = self.train("model.regularization=0.01", "model.defaults=auto")
        self.assertEqual(chosen["config"]["solver"]["inner"], "pcg")

    def test_users_with_tiny_weights_get_the_lists_of_an_exact_solution(self):
        pairs = [line.split() for line in (self.scratch / TRAIN[1]).read_text().splitlines()]
        lines = [f"{user} {item} {1e-8 if int(user) < 50 else 1}\n" for user, item in pairs]
        self.write(TRAIN[1], "".join(lines))
        self.write("faint.txt", "".join(line for line in lines if "e" in line))
        self.train("model.values=weight")
        trained, exact = ({tuple(line.split()[:2]) for line in self.run_well("recommend", "m", *whom).splitlines()}
                          for whom in (("--users", ",".join(map(str, range(50)))), ("--history", "faint.txt")))
        self.assertGreater(len(trained & exact), 0.9 * len(exact))

    def test_a_resumed_run_keeps_its_iteration_and_its_last_epoch(self):
        for settings in ((), ("solver.inner=cg",)):
            epochs = len(self.train(*CHECKPOINTS, *settings)["epochs"])
            expected = self.digests("m")
            for flag in ("--resume", "--auto-resume"):
                for later in sorted((self.scratch / "snapshots").glob("*-epoch-*"))[1:]:
                    shutil.rmtree(later)
                resumed = self.train(*CHECKPOINTS, flag)
                self.assertEqual((resumed["snapshots"]["resumed_epoch"], len(resumed["epochs"])), (1, epochs))
                self.assertEqual(self.digests("m"), expected)
            shutil.rmtree(self.scratch / "snapshots")

    def test_another_tolerance_starts_a_new_run(self):
        self.train(*CHECKPOINTS)
        for later in sorted((self.scratch / "snapshots").glob("*-epoch-*"))[1:]:
            shutil.rmtree(later)
        report = self.train(*CHECKPOINTS, "solver.tolerance=0.01", "--auto-resume")
        self.assertFalse(report["snapshots"]["resumed_epoch"])

    def test_the_loss_from_the_sweep_is_the_measured_one(self):
        # Without acceleration, a shorter run is the start of a longer one, and it measures its last loss directly.
        plain = ("solver.inner=pcg", "solver.accelerate=false")
        for objective in ((), ("model.alpha=40",), ("model.alpha=1e7",), ("compute.gather=bf16",)):
            swept, measured = (self.train(*plain, *objective, f"solver.epochs={epochs}")["epochs"][2]["loss"]
                               for epochs in (4, 3))
            self.assertAlmostEqual(swept / measured, 1, delta=2e-6, msg=objective)

    def test_the_environment_selects_the_instruction_set(self):
        def attempt(name):
            return subprocess.run([PROGRAM, *TRAIN, "--epochs", "1"], cwd=self.scratch, text=True, capture_output=True,
                                  env={**os.environ, "CONCERTO_INSTRUCTION_SET": name}, timeout=SECONDS, check=False)

        refused = attempt("mmx")
        self.assertEqual(refused.returncode, 2)
        for name in refused.stderr.split("one of ")[1].strip().split(", "):
            self.assertRegex(attempt(name.upper()).stderr.lower().replace("-", ""), f"threads?, {name}")


if __name__ == "__main__":
    unittest.main()
