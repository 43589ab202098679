#!/usr/bin/env python3
"""Every file in configs/ runs from another folder, on a small version of the data that configs/README.md describes."""
import json
import re
import subprocess
import tomllib
import unittest

from program import PROGRAM, SOURCE, ProgramTest, settings


class ConfigsTest(ProgramTest):
    def follow_the_manual(self) -> None:
        """Generated ratings stand in for the download."""
        shape = "--users 800 --items 400 --entries 40000"
        self.run_well("synth", *shape.split(), "--rank", 4, "--out", "download")
        (self.scratch / "ml-1m").mkdir()
        lines = (self.scratch / "download/train.txt").read_text().splitlines()
        self.write("ml-1m/ratings.dat", "".join("::".join(line.split()) + "::0\n" for line in lines))
        for block in re.findall(r"```sh\n(mkdir.*?)```", (SOURCE / "configs/README.md").read_text(), re.DOTALL):
            script = re.sub(r"--users .* --entries \d+( --rank \d+)?", f"{shape} --rank 4", block)
            subprocess.run(["sh", "-ec", script.replace("concerto ", '"$0" '), PROGRAM], cwd=self.scratch, check=True,
                           stdout=subprocess.DEVNULL)

    def test_every_configuration_trains(self):
        self.follow_the_manual()
        files = sorted((SOURCE / "configs").glob("*.toml"))
        self.assertGreaterEqual(len(files), 4)
        for file in files:
            with self.subTest(file.name):
                config = tomllib.loads(file.read_text())
                if "case" in config:
                    self.check_sweep(file, config)
                else:
                    self.check(file, config)

    def check_sweep(self, file, sweep):
        """Each level of each case once. Steps are so short here that nobody keeps a pace: runs may be void."""
        small = {"model": {"rank": 4}, "solver": {"epochs": 3}, "emulation": {"pace": 1, "slow_factor": 1}}
        # Under a sanitizer, all cases together can take longer than one command may.
        for name in (case["name"] for case in sweep["case"]):
            out = self.scratch / f"{sweep['name']}-{name}"
            self.run_well("bench", file, "--case", name, "--repeats", 1, "--out", out, *settings(**small))
            (case,) = json.loads((out / "results.json").read_text())["cases"]
            self.assertEqual(case["name"], name)
            for level in case["levels"]:
                self.assertEqual({run["ended"] for run in level["runs"]} - {"done", "void"}, set(), level["name"])
                self.assertTrue(level["runs"], level["name"])

    def check(self, file, config):
        tables = {}
        if config["model"]["rank"] > 128:
            tables |= {"model": {"rank": 64}, "solver": {"slice": 16}}
        self.run_well("train", file, *settings(**tables))
        report = json.loads((self.scratch / config["output"]["report"]).read_text())
        metrics = report["final"]["metrics"]
        self.assertEqual(set(metrics), set(config["evaluate"]["metrics"]))
        losses = [epoch["loss"] for epoch in report["epochs"] if epoch["loss"] is not None]
        self.assertLess(losses[-1], 1e12)
        if "rmse" in metrics:
            self.assertLess(metrics["rmse"], report["final"]["popularity"]["rmse"])
        else:
            self.assertGreater(metrics["recall@20"], 0.0)


if __name__ == "__main__":
    unittest.main()
