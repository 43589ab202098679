#!/usr/bin/env python3
"""What becomes of a trained model: conditions, SIGTERM, training once more, warm starts, and what the report says."""
import json
import pathlib
import random
import signal
import subprocess
import unittest

from program import PROGRAM, SOURCE, ProgramTest, gpu_code_bytes, settings

CONFIG = """data.train = "ratings.csv"
data.split.test = 0.2
evaluate.metrics = ["rmse", "recall@10"]
model.rank = 8
output.model = "model"
output.report = "report.json"
"""


# fields whose names are metrics
METRICS = ("metrics", "validation", "popularity", "item_to_item", "previous", "standard_errors")


def ratings(seed=2, users=400, items=120, entries=16000):
    """Ratings from 1 to 5 that follow from users' and items' two tastes, with noise."""
    draw = random.Random(seed)
    tastes = {side: [(draw.gauss(0, 0.6), draw.gauss(0, 0.6)) for _ in range(count)]
              for side, count in (("user", users), ("item", items))}
    pairs = draw.sample(range(users * items), entries)
    for pair in pairs:
        user, item = divmod(pair, items)
        one, other = tastes["user"][user], tastes["item"][item]
        score = 3 + one[0] + other[0] + 2 * one[1] * other[1] + draw.gauss(0, 0.3)
        yield f"u{user},i{item},{min(max(score, 1), 5):.1f}\n"


class PublishingTest(ProgramTest):
    def setUp(self):
        super().setUp()
        self.lines = list(ratings())
        self.write("ratings.csv", "".join(self.lines))
        self.write("run.toml", CONFIG)

    def train(self, *words, status=0):
        """Standard output, standard error and the report."""
        finished = self.call("train", "run.toml", *words)
        self.assertEqual(finished.returncode, status, finished.stderr)
        return finished.stdout, finished.stderr, json.loads((self.scratch / "report.json").read_text())

    def test_a_worse_model_replaces_none(self):
        condition = settings(output={"publish_if": '["rmse <= 1.02 * previous", "rmse < popularity"]'})
        _, _, first = self.train(*condition)
        self.assertEqual([one["holds"] for one in first["final"]["conditions"]], [True, True])
        self.assertIsNone(first["final"]["conditions"][0]["limit"])
        old = self.digests("model", leave_out=())
        out, err, report = self.train(*condition, *settings(model={"regularization": 30}), status=3)
        self.assertEqual(self.digests("model", leave_out=()), old)
        self.assertIn("model was not replaced: ", err)
        self.assertIn("previous", out)
        final = report["final"]
        self.assertFalse(final["published"])
        self.assertAlmostEqual(final["previous"]["rmse"], first["final"]["metrics"]["rmse"], places=6)
        self.assertGreater(final["metrics"]["rmse"], 1.02 * final["previous"]["rmse"])
        self.assertTrue(any("rmse <= 1.02 * previous is not satisfied" in reason for reason in final["reasons"]))
        # The same settings again are as good as before.
        self.train(*condition)

    def test_a_useless_model_is_named_by_its_setting(self):
        _, err, _ = self.train(*settings(model={"regularization": 30}))
        self.assertIn("warning: the popularity baseline has a better rmse", err)
        self.assertIn("model.regularization (30)", err)

    def test_conditions_need_a_test_part_and_sense(self):
        finished = self.call("train", "run.toml", *settings(data={"split": ""}, output={"publish_if": '["rmse < 1"]'}))
        self.assertEqual(finished.returncode, 2)
        self.assertIn("output.publish_if: a test set is required; set data.split.test = 0.1", finished.stderr)
        finished = self.call("train", "run.toml", *settings(output={"publish_if": '["rmse < yesterday"]'}))
        self.assertEqual(finished.returncode, 2)
        self.assertIn('found "yesterday"', finished.stderr)
        self.assertFalse((self.scratch / "model").exists())

    def terminated(self):
        """A run that SIGTERM ends after its second epoch."""
        process = self.start("train", "run.toml", *settings(solver={"epochs": 1000000}, evaluate={"every": 0}))
        for line in process.stderr:
            if "epoch 2/" in line:
                break
        process.send_signal(signal.SIGTERM)
        out, err = process.communicate(timeout=120)
        return process.returncode, out, err

    def test_sigterm_leaves_the_model_that_stands_there(self):
        status, out, err = self.terminated()
        self.assertEqual(status, 4, err)
        self.assertIn("stopped on request", out)
        self.train()
        old = self.digests("model", leave_out=())
        status, out, err = self.terminated()
        self.assertEqual(status, 4, err)
        self.assertIn("model.partial", out.splitlines()[-1])
        self.assertIn("model.partial", err.splitlines()[-1])
        self.assertEqual(self.digests("model", leave_out=()), old)
        self.assertIn("users", self.run_well("inspect", "model.partial"))
        report = json.loads((self.scratch / "report.json").read_text())
        self.assertEqual((report["final"]["published"], report["final"]["model"]), (False, "model.partial"))
        _, err, _ = self.train()
        self.assertIn("removed model.partial", err)
        self.assertEqual(self.names(), sorted(["model", "ratings.csv", "report.json", "run.toml",
                                               *(f"model/{name}" for name in old)]))

    def test_refit_trains_on_validation_entries_but_not_on_the_test_part(self):
        stopping = settings(data={"validation": 0.1}, solver={"stop_after": 2, "epochs": 200})
        _, _, before = self.train(*stopping)
        out, _, after = self.train(*stopping, "--refit")
        counts = before["data"]
        self.assertEqual(after["refit"]["train_entries"], counts["train_entries"] + counts["validation_entries"])
        self.assertEqual(after["trained"]["entries"], after["refit"]["train_entries"])
        self.assertEqual(len(after["refit"]["epochs"]), before["final"]["kept_epoch"])
        self.assertEqual(after["final"]["evaluated"], before["final"]["evaluated"])
        self.assertLess(after["final"]["metrics"]["rmse"], 1.005 * before["final"]["metrics"]["rmse"])
        self.assertIn("trained again for", out)
        # The same with a file of its own.
        part = len(self.lines) // 10
        self.write("validation.csv", "".join(self.lines[:part]))
        self.write("ratings.csv", "".join(self.lines[part:]))
        _, _, joined = self.train(*settings(data={"validation": "validation.csv"}, solver={"stop_after": 2}), "--refit")
        self.assertEqual(joined["refit"]["train_entries"], joined["data"]["train_entries"] + part)

    def test_a_refit_that_is_stopped_leaves_the_first_model(self):
        ending = settings(data={"validation": 0.1}, solver={"stop_after": 2, "epochs": 400},
                          output={"publish_if": '["rmse < popularity"]'})
        process = self.start("train", "run.toml", "--refit", *ending)
        for line in process.stderr:
            if "refitting for" in line:
                break
        process.send_signal(signal.SIGINT)
        _, err = process.communicate(timeout=120)
        report = json.loads((self.scratch / "report.json").read_text())
        if "refit" not in report:  # else it was faster
            self.assertIn("the model from before the refit is kept", err)
        self.assertEqual((process.returncode, report["final"]["model"]),
                         (0, "model") if "refit" in report else (4, "model.partial"), err)
        self.assertIn("rmse", report["final"]["popularity"])

    def test_files_that_cannot_be_joined_are_refused_before_training(self):
        self.write("validation.csv", "user,item\nu1,i2\n")
        self.write("ratings.csv", "user,item,rating\n" + "".join(self.lines))
        finished = self.call("train", "run.toml", "--refit", *settings(data={"validation": "validation.csv"}))
        self.assertEqual(finished.returncode, 2)
        self.assertIn("the validation file has no values", finished.stderr)

    def test_the_first_night_of_a_warm_start_begins_without(self):
        warm = settings(model={"warm_start": "./model"})
        _, err, _ = self.train(*warm)
        self.assertIn("./model does not exist yet", err)
        _, err, _ = self.train(*warm)
        self.assertIn("warm start from ./model: found 400 of 400 users", err)

    def test_a_warm_start_knows_no_answers(self):
        _, _, cold = self.train()
        random.Random(1).shuffle(self.lines)
        self.write("ratings.csv", "".join(self.lines))
        _, err, warm = self.train(*settings(model={"warm_start": "model"}, output={"model": "next"}))
        self.assertIn("warm start from model: found 400 of 400 users, 120 of 120 items", err)
        self.assertNotIn("warning", err)
        self.assertAlmostEqual(warm["final"]["metrics"]["rmse"] / cold["final"]["metrics"]["rmse"], 1.0, delta=0.01)
        # With another seed the old model has seen most of the test part, and that is said.
        _, err, _ = self.train(*settings(model={"warm_start": "model"}, data={"split.seed": 77}))
        self.assertRegex(err, r"the warm-start model was trained on about \d+% of the interactions in the test")

    def test_a_warm_start_says_when_nothing_fits(self):
        self.train()
        self.write("ratings.csv", "".join(line.replace("u", "v") for line in self.lines))
        _, err, _ = self.train(*settings(model={"warm_start": "model"}, output={"model": "next"}))
        self.assertIn("warning: warm start from model: found 0 of 400 users", err)

    def test_quiet_leaves_one_line(self):
        out, err, _ = self.train("--quiet")
        self.assertEqual(err, "")
        self.assertRegex(out, r"\Amodel: epoch \d+ of \d+, rmse 0\.\d+ \(popularity 0\.\d+\), .* ?m?s\n\Z")

    def test_lines_have_date_and_zone(self):
        _, err, _ = self.train()
        for line in err.splitlines():
            self.assertRegex(line, r"^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d[+-]\d\d:\d\d ")

    def test_every_field_of_a_report_is_in_the_manual(self):
        manual = (SOURCE / "docs/report.md").read_text()
        conditions = settings(output={"publish_if": '["rmse < popularity"]'}, data={"validation": 0.1},
                              evaluate={"item_to_item": "true", "metrics": '["recall@10", "rmse"]'})
        self.train()
        _, _, trained = self.train("--refit", *conditions)
        self.run_well("evaluate", "model", "--data", "ratings.csv", "--exclude", "ratings.csv", "--metrics", "rmse",
                      "--report", "evaluated.json")
        evaluated = json.loads((self.scratch / "evaluated.json").read_text())

        def names(value, is_named_by_user=False):
            if isinstance(value, list):
                for one in value:
                    yield from names(one)
            elif isinstance(value, dict):
                for name, one in value.items():
                    if not is_named_by_user:
                        yield name
                    if name != "config":
                        yield from names(one, name in METRICS)
        found = set(names(trained)) | set(names(evaluated))
        self.assertGreater(len(found), 60)
        self.assertEqual({name for name in found if f"`{name}`" not in manual}, set())

    def test_measuring_between_epochs_takes_a_sample_and_the_end_takes_all(self):
        sampled = settings(evaluate={"sampled_users": 50, "metrics": '["recall@10"]'})
        _, _, some = self.train(*sampled)
        _, _, whole = self.train(*settings(evaluate={"sampled_users": 0, "metrics": '["recall@10"]'}))
        self.assertEqual([epoch["ranked_one_in"] for epoch in some["epochs"]], [8] * (len(some["epochs"]) - 1) + [1])
        self.assertEqual({epoch["ranked_one_in"] for epoch in whole["epochs"]}, {1})
        self.assertEqual(some["final"]["metrics"], whole["final"]["metrics"])
        self.assertEqual(some["final"]["evaluated"], whole["final"]["evaluated"])

    def test_an_unknown_command_names_the_nearest(self):
        finished = self.call("trian", "run.toml")
        self.assertEqual(finished.returncode, 2)
        self.assertIn("unknown command trian; did you mean train?", finished.stderr)

    @unittest.skipIf(b"__asan_init" in pathlib.Path(PROGRAM).read_bytes(),
                     "SKIPPED: AddressSanitizer takes terabytes of address space")
    def test_under_a_limit_of_address_space_it_ends(self):
        self.train()
        least = max(60_000, 30_000 + gpu_code_bytes() // 1024)  # Linux kills a program that it cannot even map.
        for kib in (least, 150_000, 400_000, 700_000):
            for words in ("recommend model --users all --out lists", "train run.toml"):
                finished = subprocess.run(["bash", "-c", f"ulimit -v {kib}; exec {PROGRAM} {words}"], cwd=self.scratch,
                                          capture_output=True, text=True, timeout=60, check=False)
                self.assertIn(finished.returncode, (0, 1, 2, 127), finished.stderr)  # 127: not even its libraries fit
                if finished.returncode != 0:
                    self.assertRegex(finished.stderr, r"(?i)memory|loading shared|only 1 of 2 threads")


if __name__ == "__main__":
    unittest.main()
