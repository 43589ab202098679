#!/usr/bin/env python3
"""Named versions of a model: writing them, MODEL@VERSION in every command, and `concerto versions`."""
import json
import shutil
import signal
import subprocess
import unittest

from launching import LAUNCHER, clean_environment
from program import PROGRAM, SECONDS, SOURCE, ProgramTest, settings
from publishing_test import ratings

CONFIG = """data.train = "ratings.csv"
data.split.test = 0.2
evaluate.metrics = ["rmse"]
model.rank = 4
model.biases = true
solver.kind = "als"
solver.epochs = 4
compute.threads = 1
output.model = "m"
output.report = "report.json"
"""
NO_WORSE = settings(output={"publish_if": '["rmse <= 1.02 * previous"]'})
USELESS = settings(model={"regularization": 30})


def tagged(tag):
    return ["train", "run.toml", *(settings(output={"tag": tag}) if tag else [])]


class VersionsTest(ProgramTest):
    def setUp(self):
        super().setUp()
        self.lines = list(ratings(users=150, items=60, entries=6000))
        self.write("ratings.csv", "".join(self.lines))
        self.write("run.toml", CONFIG)

    def train(self, tag, *words, status=0):
        """Standard error, and the last part of the report."""
        finished = self.call(*tagged(tag), *words)
        self.assertEqual(finished.returncode, status, finished.stderr)
        return finished.stderr, json.loads((self.scratch / "report.json").read_text())["final"]

    def refused(self, said, *words):
        """With one line, and so before any work."""
        finished = self.call(*words)
        self.assertEqual((finished.returncode, len(finished.stderr.splitlines())), (2, 1), finished.stderr)
        self.assertIn(said, finished.stderr)
        return finished.stdout

    def state(self, *action):
        listed = json.loads(self.run_well("versions", "m", *action, "--json"))
        return listed["current"], sorted(one["name"] for one in listed["versions"])

    def test_every_command_takes_a_version_and_a_plain_model_becomes_one(self):
        commands = [["recommend", "--users", "u1"], ["similar", "--items", "i1"],
                    ["explain", "--user", "u1", "--item", "i1"],
                    ["evaluate", "--data", "ratings.csv", "--metrics", "rmse"]]

        def answers(model):
            said = [self.run_well(command, model, *words) for command, *words in commands]
            self.run_well("export", model, "--output-format", "npy", "--out", "exported")
            return [*said, self.digests("exported")]
        self.train(None)
        plain, files = answers("m"), self.digests("m", leave_out=())
        self.refused("m: the model has no versions", "inspect", "m@a")
        self.refused("will become version untagged", *tagged("untagged"))
        _, final = self.train("2026-01-31", *settings(model={"rank": 3}))
        self.assertEqual((final["model"], final["tag"], final["published"]), ("m@2026-01-31", "2026-01-31", True))
        self.assertEqual(self.digests("m/versions/untagged", leave_out=()), files)
        self.assertEqual(answers("m@untagged"), plain)
        for new, old in zip(answers("m"), plain, strict=True):
            self.assertNotEqual(new, old)
        self.assertEqual(json.loads(self.run_well("inspect", "m", "--json"))["tag"], "2026-01-31")
        err, _ = self.train("7", *settings(model={"warm_start": "m@untagged"}))
        self.assertIn("warm start from m@untagged: found 150 of 150 users", err)

    def test_conditions_decide_whether_current_moves(self):
        nightly = [*NO_WORSE, *settings(model={"warm_start": "m"})]
        self.train("a", *nightly, *USELESS, status=3)
        self.assertEqual(self.state(), (None, ["a"]))
        self.refused("has no current version", "recommend", "m", "--users", "u1")
        _, good = self.train("b", *nightly)
        for tag in "cd":  # d is held against b, not against c
            err, final = self.train(tag, *nightly, *USELESS, status=3)
            self.assertIn(f"m@{tag} was saved but not made current: ", err)
            self.assertEqual((final["model"], final["published"]), (f"m@{tag}", False))
            self.assertAlmostEqual(final["previous"]["rmse"], good["metrics"]["rmse"], places=6)
        self.assertRegex(self.run_well("versions", "m"), r"\n\* b +\S+Z +ratings.csv +\d+ +als +4 .* rmse 0\.\d{4}\n")
        self.assertEqual(self.state("use", "d"), ("d", list("abcd")))
        self.assertEqual(self.run_well("versions", "back", "m"), "m: b is the current version again\n")
        self.assertEqual(self.state("remove", "a", "m@c"), ("b", list("bd")))

    def test_a_difference_has_settings_data_metrics_and_ids(self):
        _, first = self.train("a")
        self.write("later.csv", "".join(line.replace("u7,", "new,") for line in self.lines if ",i3," not in line))
        self.train("b", *settings(data={"train": "later.csv"}, solver={"epochs": 5}))
        found = json.loads(self.run_well("versions", "m", "diff", "a", "--json"))
        self.assertEqual(found["settings"]["solver.epochs"], {"from": 4, "to": 5})
        self.assertFalse({"model.rank", "output.tag"} & set(found["settings"]))
        self.assertEqual(found["trained"]["data"], {"from": "ratings.csv", "to": "later.csv"})
        self.assertAlmostEqual(found["metrics"]["rmse"]["from"], first["metrics"]["rmse"], places=6)
        self.assertEqual(found["users"],
                         {"kept": 149, "gained": 1, "lost": 1, "gained_ids": ["new"], "lost_ids": ["u7"]})
        self.assertIn("items: 59 kept, 1 added (i3), 0 removed\n", self.run_well("versions", "m", "diff", "b", "a"))

    def test_what_would_harm_a_version_is_refused(self):
        self.train("a")
        before = self.names()
        self.refused("m: the directory contains model versions", *tagged(None))
        self.refused("m: version a already exists and is the current version", *tagged("a"))
        self.refused("output.tag", *tagged("../x"))
        self.refused("m@b: cannot write directly to a version", *tagged(None), *settings(output={"model": "m@b"}))
        self.refused("would overwrite", "recommend", "m@a", "--users", "u1", "--out", "m/current_version")
        self.refused("m: no version named b (available: a)", "inspect", "m@b")
        self.refused("because it is the current version", "versions", "m", "remove", "a")
        self.refused("no version named ..", "versions", "m", "remove", "..")
        self.refused("use takes exactly one version name", "versions", "m", "use")
        self.refused("unknown versions action 'undo'", "versions", "m", "undo")
        self.refused("no such model", "versions", "other")
        self.assertIn("version a already exists", self.call("doctor", *tagged("a")[1:]).stdout)
        self.assertIn("m can be written", self.call("doctor", *tagged("b")[1:]).stdout)
        self.assertEqual(self.names(), before)

    def test_a_damaged_pointer_is_an_error_until_use_mends_it(self):
        self.train("a")
        self.train("b")
        pointer = self.scratch / "m/current_version"
        for damage in (lambda: shutil.rmtree(self.scratch / "m/versions/b"), lambda: pointer.write_text("a\n"),
                       pointer.unlink):
            damage()
            for words in (["inspect", "m"], tagged("c"), ["versions", "m", "remove", "a"]):
                self.refused("`concerto versions m use NAME`", *words)
            self.refused("contains model versions", *tagged(None))
            self.assertIn("\n  a ", self.refused("current_version", "versions", "m"))
            self.run_well("inspect", "m@a")
            self.assertEqual(self.state("use", "a"), ("a", ["a"]))

    def test_a_model_of_the_first_format_becomes_a_version(self):
        shutil.copytree(SOURCE / "tests/compatibility/releases/0.1.0/models/format-1", self.scratch / "m")
        self.train("a")
        self.assertRegex(self.run_well("versions", "m", "diff", "untagged"), r"data +- +ratings.csv")
        self.assertEqual(self.state("back"), ("untagged", ["a", "untagged"]))

    def test_a_signal_leaves_the_tag_to_a_run_that_finishes(self):
        self.train("old")
        for number in (signal.SIGTERM, signal.SIGINT):
            process = self.start(*tagged("a"), *settings(solver={"epochs": 1000000}, evaluate={"every": 0}))
            next(line for line in process.stderr if "epoch 2/" in line)
            process.send_signal(number)
            _, err = process.communicate(timeout=SECONDS)
            self.assertEqual(process.returncode, 4, err)
            self.assertEqual(self.state(), ("old", ["old"]))
        self.run_well("inspect", "m.partial")
        self.train("a")
        self.assertEqual(self.state(), ("a", ["a", "old"]))
        self.assertNotIn("m.partial", self.names())

    def test_several_ranks_write_a_version_whether_it_is_refused_or_not(self):
        self.train(None)
        for tag, words, status in (("a", [], 0), ("b", USELESS, 3)):
            command = [LAUNCHER, "--nproc-per-node", "2", "--", PROGRAM, *tagged(tag), *NO_WORSE, *words]
            finished = subprocess.run(command, cwd=self.scratch, env=clean_environment(), stdin=subprocess.DEVNULL,
                                      text=True, capture_output=True, timeout=SECONDS, check=False)
            self.assertEqual(finished.returncode, status, finished.stderr)
        self.assertEqual(self.state(), ("a", ["a", "b", "untagged"]))
        self.assertEqual(self.digests("m/versions/a"), self.digests("m/versions/untagged"))
        self.run_well("inspect", "m@b")

    def test_completion_knows_actions_and_names(self):
        self.train("monday")
        script = 'source "$0"; COMP_WORDS=("$@"); COMP_CWORD=$(($# - 1)); _concerto; echo "${COMPREPLY[@]}"'
        for words, wanted in (("versions m d", "diff"), ("versions m use mo", "monday"), ("checkpoint r", "rollback")):
            found = subprocess.check_output(["bash", "-c", script, SOURCE / "packaging/completion.bash", PROGRAM,
                                             *words.split()], cwd=self.scratch, text=True, timeout=SECONDS)
            self.assertEqual(found.strip(), wanted)


if __name__ == "__main__":
    unittest.main()
