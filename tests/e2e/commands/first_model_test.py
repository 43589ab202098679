#!/usr/bin/env python3
"""Training and tuning without a configuration file, the hints after a mistake, and the help texts."""

import gzip
import json
import os
import random
import re
import shlex
import subprocess
import unittest

from program import PROGRAM, SECONDS, ProgramTest, settings

CONFIGURATION = 'data.train = "ratings.csv"\ndata.test = "test.csv"\nmodel.rank = 3\noutput.model = "from-file"\n'


def ratings(seed=1, users=None):
    chance = random.Random(seed)
    return "user,item,rating\n" + "".join(
        f"{user},{item},{chance.randint(1, 5)}\n"
        for user in users or range(1, 61)
        for item in range(1, 31)
        if chance.random() < 0.5
    )


class FirstModelTest(ProgramTest):
    def setUp(self):
        super().setUp()
        self.write("ratings.csv", ratings())
        self.write("test.csv", ratings(seed=2))

    def config_of(self, *arguments):
        self.run_well("train", *arguments, "--report", "report.json")
        return json.loads((self.scratch / "report.json").read_text())["config"]

    def error_of(self, *arguments):
        before = self.names()
        finished = self.call(*arguments)
        self.assertEqual(finished.returncode, 2, finished.stderr)
        self.assertEqual(finished.stdout, "")
        self.assertEqual(self.names(), before)
        return finished.stderr.splitlines()[-1].removeprefix("concerto: error: ")

    def test_flags_set_alone_and_a_file_give_the_same_model(self):
        self.run_well(
            "train",
            "ratings.csv",
            "--out",
            "a",
            "--objective",
            "implicit",
            "--factors",
            4,
            "--epochs",
            3,
            "--split",
            0.2,
            "--split-by",
            "user",
            "--split-seed",
            5,
            "--min-value",
            2,
        )
        self.run_well(
            "train",
            *settings(
                data={"train": "ratings.csv", "split": '{test=0.2, by="user", seed=5}', "min_value": 2},
                model={"objective": "implicit", "rank": 4},
                solver={"epochs": 3},
                output={"model": "b"},
            ),
        )
        self.write(
            "run.toml",
            'data = {train = "ratings.csv", split = {test = 0.2, by = "user", seed = 5}, min_value = 2}\n'
            'model = {objective = "implicit", rank = 4}\nsolver.epochs = 3\noutput = {model = "c", keep_seen = true}\n',
        )
        self.run_well("train", "run.toml")
        self.assertEqual(self.digests("a"), self.digests("b"))
        self.assertEqual(self.digests("a"), self.digests("c"))

    def test_flags_override_the_file_and_set_overrides_flags(self):
        self.write("run.toml", CONFIGURATION)
        config = self.config_of(
            "run.toml", "--set", "solver.epochs=2", "--epochs", 9, "--factors", 5, "--split", 0.1, "--out", "2024"
        )
        self.assertEqual(
            (config["model"]["rank"], config["solver"]["epochs"], config["output"]["model"]), (5, 2, "2024")
        )
        self.assertEqual((config["data"]["test"], config["data"]["split"]["test"]), (None, 0.1))
        self.assertEqual(
            self.config_of("ratings.csv", "--test", "test.csv", "--out", "[m]")["data"]["test"], "test.csv"
        )
        self.assertTrue((self.scratch / "[m]").is_dir())

    def test_a_configuration_stays_one_whatever_its_name(self):
        for name in ("run.csv", "run", "run.txt"):
            self.write(name, CONFIGURATION)
            self.assertEqual(self.config_of(name)["model"]["rank"], 3)
        self.write("comments", "# nothing but a comment\n")
        for name in ("comments", os.devnull):
            self.assertEqual(
                self.config_of(name, *settings(data={"train": "ratings.csv"}, output={"model": "m"}))["model"]["rank"],
                64,
            )
        piped = subprocess.run(
            [PROGRAM, "train", "/dev/stdin"],
            input=CONFIGURATION,
            cwd=self.scratch,
            text=True,
            capture_output=True,
            timeout=SECONDS,
            check=False,
        )
        self.assertIn("with 3 factors", piped.stdout)

    def test_a_broken_configuration_is_reported_as_one(self):
        for name, text in (
            ("a.toml", "x y z\n"),
            ("b.conf", "[model]\nrank 3\n"),
            ("c", "data.train = ratings.csv\n"),
            ("d", "\ufeff[ model ]\nrank 3\n"),
        ):
            self.write(name, text)
            self.assertRegex(self.error_of("train", name, "--out", "m"), rf"^{name}:\d+:\d+: ")

    def test_every_kind_of_data_is_taken_for_data(self):
        (self.scratch / "ratings.gz").write_bytes(gzip.compress(ratings().encode()))
        (self.scratch / "utf16.csv").write_text(ratings(), encoding="utf-16")
        self.write("excel.csv", "sep=;\n" + ratings().replace(",", ";"))
        self.write("urls.txt", ratings().replace(",", " ").partition("\n")[2] + "data http://example.org/?a=1 3\n")
        self.write("large.csv", ratings(users=range(1, 9000)))
        self.write("model.csv", "model,item,rating\n" + ratings().partition("\n")[2])
        (self.scratch / "parts").mkdir()
        self.write("parts/part-00000", ratings())
        self.run_well("prepare", "ratings.csv", "--out", "prepared")
        for name in ("ratings.gz", "utf16.csv", "excel.csv", "urls.txt", "large.csv", "parts", "prepared"):
            self.assertEqual(self.config_of(name, "--out", "m", "--epochs", 1)["data"]["train"], name)
        config = self.config_of("model.csv", "--out", "m", "--columns", "user=model,item=2,value=3", "--header", "yes")
        self.assertEqual(config["data"]["columns"]["user"], "model")

    def test_errors_name_the_option(self):
        self.write("empty.csv", "")
        for arguments, expected in (
            (["ratings.csv"], "command line: pass --out"),
            (["--out", "m"], "command line: pass a data file"),
            (["missing.csv", "--out", "m"], "missing.csv: no such file"),
            (["empty.csv", "--out", "m"], "empty.csv: "),
            (["ratings.csv", "--out", "m", "--factors", "0"], "--factors 0: model.rank must be from 1"),
            (["ratings.csv", "--out", "m", "--epochs", "many"], "--epochs many: solver.epochs must be an integer"),
            (["ratings.csv", "--out", "m", "--split", "10"], "--split 10: data.split.test must be a number above 0"),
            (
                ["ratings.csv", "--out", "m", "--split", "0.1", "--test", "test.csv"],
                "command line: --split excludes --test",
            ),
            (["ratings.csv", "--out", "m", "--split-by", "user"], "--split-by user: data.split needs"),
            (
                ["ratings.csv", "--out", "m", "--split-seed", "3", "--test", "test.csv"],
                "command line: --split-seed excl",
            ),
            (["ratings.csv", "--out", "ratings.csv"], "output.model: "),
        ):
            with self.subTest(arguments):
                self.assertEqual(self.error_of("train", *arguments)[: len(expected)], expected)

    def test_numbers_are_read_as_prepare_reads_them(self):
        data = self.config_of("ratings.csv", "--out", "m", "--split", ".25", "--min-value", "02")["data"]
        self.assertEqual((data["split"]["test"], data["min_value"]), (0.25, 2))

    def test_data_without_ratings_gets_the_remedy(self):
        self.write("clicks.csv", "user,item\n1,2\n")
        self.run_well("prepare", "clicks.csv", "--implicit", "--out", "prepared")
        for name in ("clicks.csv", "prepared"):
            self.assertIn("--objective implicit", self.error_of("train", name, "--objective", "explicit", "--out", "m"))
            self.assertIn("trained als", self.run_well("train", name, "--out", "m"))

    def test_the_summary_ends_with_a_command_that_works(self):
        for first in ("1", "-ann", "$(touch x) 'o neil'"):
            self.write("my ratings.csv", ratings(users=[first, *(f"u{n}" for n in range(30))]))
            words = shlex.split(self.run_well("train", "my ratings.csv", "--out", "my model").splitlines()[-1])
            self.assertEqual(words[:2], ["concerto", "recommend"])
            lines = self.run_well(*words[1:]).splitlines()
            self.assertEqual({line.split("\t")[0] for line in lines}, {first})

    def test_tune_takes_a_data_file(self):
        (self.scratch / "in").mkdir()
        self.write("in/plays.2024.csv", ratings())
        last = self.run_well(
            "tune", "in/plays.2024.csv", "--objective", "implicit", "--factors", 4, "--budget", "20 epochs"
        ).splitlines()[-1]
        self.assertEqual(last.split(), ["concerto", "train", "plays.2024.tuned.toml", "--out", "plays.2024.model"])
        config = self.config_of("plays.2024.tuned.toml")
        self.assertEqual(
            (config["model"]["objective"], config["model"]["rank"], config["output"]["model"]),
            ("implicit", 4, "plays.2024.model"),
        )
        self.run_well("tune", "ratings.csv", "--budget", "20 epochs", "--out", "best.toml")
        self.assertEqual(self.config_of("best.toml")["output"]["model"], "best.model")
        self.run_well("tune", "ratings.csv", "--budget", "20 epochs", "--out", "best.toml")

    def test_tune_replaces_no_unrelated_file(self):
        self.write("notes.html", "<p>mine</p>")
        self.assertRegex(self.error_of("tune", "ratings.csv", "--out", "test.csv"), "^test.csv: .*--out")
        self.assertRegex(self.error_of("tune", "ratings.csv", "--out", "notes.toml"), "^notes.html: .*--page")

    def test_remedies_can_be_followed(self):
        self.write("clicks.csv", "user,item\n1,2\n")
        self.assertIn("--objective implicit",
                      self.error_of("prepare", "clicks.csv", "--objective", "explicit", "--out", "p"))
        self.run_well("prepare", "clicks.csv", "--out", "p", "--objective", "implicit")
        config = self.config_of("ratings.csv", "--out", "m", "--columns", "user=2,item=1", "--columns", "value=3")
        self.assertEqual(config["data"]["columns"],
                         {"user": "item", "item": "user", "value": "rating", "time": None, "event": None})
        self.assertRegex(self.run_well("doctor", "ratings.csv"), r"ok +data ")

    def test_unknown_options_and_commands(self):
        for words, ending in (
            ("train --rank 8", "; did you mean --factors?"),
            ("train --iterations 8", "; did you mean --epochs?"),
            ("train --output m", "; did you mean --out?"),
            ("train --factor 8", "; did you mean --factors?"),
            ("train --lambda 1", "; did you mean --regularization?"),
            ("recommend m --output x", "; did you mean --out?"),
            ("checkpoint list c --jsn", "; did you mean --json?"),
            ("train --quiet --colour", "train has no option --colour"),
            ("train --seed 1", "; did you mean --set model.seed=VALUE?"),
            ("train --test-size 0.1", "; did you mean --split?"),
            ("train --catalog c.csv", "; did you mean --item-features?"),
            ("train --sep ,", "; did you mean --separator?"),
            ("train --implicit", "; did you mean --objective implicit?"),
            ("recommend m -N 5", "; did you mean --top?"),
            ("recommend m --header --out x.csv", "; did you mean --write-header?"),
            ("fit", "; did you mean train?"),
            ("eval", "; did you mean evaluate?"),
        ):
            with self.subTest(words):
                self.assertEqual(self.error_of(*words.split()).removesuffix(" (see --help)")[-len(ending) :], ending)

    def test_solver_and_regularization_have_options(self):
        config = self.config_of("ratings.csv", "--out", "m", "--solver", "als", "--regularization", ".5")
        self.assertEqual((config["solver"]["kind"], config["model"]["regularization"]), ("als", 0.5))
        self.assertRegex(self.error_of("train", "ratings.csv", "--out", "m", "--solver", "ials++"),
                         '^--solver .*"subspace"')

    def test_former_names_lead_to_the_present_ones(self):
        train = "train ratings.csv --out m"
        for words, name in ((f"{train} --format text", "--input-format"), ("export m --format npy", "--output-format"),
                            ("snapshot list s", "checkpoint"), ("serve m --snapshots s", "--checkpoints"),
                            ("serve m --events e.db", "--event-store"),
                            (f"{train} --set output.snapshots=s", "output.checkpoints"),
                            (f"{train} --set output.snapshot_every=1", "output.checkpoint_every"),
                            (f"{train} --set output.snapshot_keep=1", "output.checkpoint_keep"),
                            (f"{train} --set output.versions=v", "output.factor_log")):
            self.assertRegex(self.error_of(*words.split()), f"(did you mean| is| store with) {name}")
        for words in ("--help", "train --help", "train --list-keys", "export --help", "serve --help",
                      "checkpoint -h"):
            self.assertNotRegex(self.run_well(*words.split()), r"(?i)snapshot|--format|output\.versions")

    def test_write_header(self):
        self.run_well("train", "ratings.csv", "--out", "m")
        for command, header in (
            (["recommend", "m", "--users", "all"], "user,item,score\n"),
            (["similar", "m", "--items", "1,2"], "item,similar_item,cosine\n"),
            (["explain", "m", "--user", 1, "--item", 2], "item,adds\n"),
        ):
            self.assertEqual(
                self.run_well(*command, "--write-header"), header.replace(",", "\t") + self.run_well(*command)
            )
            self.assertEqual(
                self.run_well(*command, "--write-header", "--output-format", "csv"),
                header + self.run_well(*command, "--output-format", "csv"),
            )
            self.assertIn("JSON has no header", self.error_of(*command, "--write-header", "--output-format", "json"))
        self.error_of("recommend", "m", "--users", "nobody", "--write-header")

    def test_every_command_is_in_a_group_and_has_an_example(self):
        groups = re.findall(r"^\w+ commands:\n((?:  .*\n)+)", self.run_well("--help"), re.MULTILINE)
        commands = re.findall(r"^  (\S+)", "".join(groups), re.MULTILINE)
        self.assertIn("train", commands)
        self.assertNotIn("Subcommands:", self.run_well("--help"))  # This heading lists the commands without a group.
        for command in commands:
            self.assertRegex(self.run_well(command, "--help"), rf"Examples?:\n  concerto {command} ")


if __name__ == "__main__":
    unittest.main()
