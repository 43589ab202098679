#!/usr/bin/env python3
"""Runs the shell commands of the README, the tutorial and other pages, and compares their output with the page.

Blocks marked `sh` are run, and so are the `$` lines of blocks marked `console`. A `text` block directly after an `sh`
block is its output. python/tests/manual_test.py runs the Python blocks.
"""

import contextlib
import gzip
import os
import pathlib
import random
import re
import signal
import subprocess
import sys
import unittest

from long_runs import long_only
from ports import reserved_port
from program import PROGRAM, SECONDS, SOURCE, ProgramTest

MOVIELENS = pathlib.Path(os.environ.get("CONCERTO_TEST_DATA", "")) / "ml-1m/ratings.dat.gz"
NUMBER = r"-?\d+(?:\.\d+)?"


def steps_of(page):
    """Yields each command of a page with the lines that it should print."""
    blocks = r"^```(sh|console)\n(.*?)^```\n(?:\n```text\n(.*?)^```)?"
    for kind, text, output in re.findall(blocks, (SOURCE / page).read_text(), re.DOTALL | re.MULTILINE):
        if kind == "console":
            for command, printed in re.findall(r"^\$ (.*)\n((?:(?!\$ ).*\n)*)", text, re.MULTILINE):
                yield command, printed.splitlines()
        elif "grouplens.org" not in text:  # The test provides the files instead.
            yield text, output.splitlines()


def has_shape_of(line, expected):
    return re.sub(NUMBER, "0", line).split() == re.sub(NUMBER, "0", expected).split()


def has_numbers_of(line, expected):
    """Integers must be equal. Other numbers may differ by 1 %, because they depend on the instruction set."""
    pairs = zip(re.findall(NUMBER, line), re.findall(NUMBER, expected), strict=True)
    return has_shape_of(line, expected) and all(
        found == wanted or ("." in wanted and abs(float(found) - float(wanted)) <= 0.01 * abs(float(wanted)))
        for found, wanted in pairs
    )


def generated_ratings(separator):
    """Ratings of two groups of users, with the ids that the pages use."""
    chance = random.Random(1)
    items = [260, 1196, 1198, *range(1, 78)]
    return "".join(
        f"{user}{separator}{item}{separator}{chance.randint(3, 5) if user % 2 == place % 2 else 1}\n"
        for user in range(1, 301)
        for place, item in enumerate(items)
        if chance.random() < 0.4
    )


class ManualTest(ProgramTest):
    def follow(self, page, matches=None):
        """Runs the page in one shell, with a free port in place of 8080. Returns the output of each step."""
        address = f"127.0.0.1:{reserved_port()}"
        steps = list(steps_of(page))
        self.assertTrue(steps)
        script = "".join(f"{{\n{command}\n}} > step-{number}\n" for number, (command, _) in enumerate(steps))
        script = script.replace("concerto serve ", f"concerto serve --listen {address} ").replace(
            "localhost:8080", address
        )
        script = script.replace("examples/shop.py", f"{SOURCE}/examples/shop.py")
        environment = os.environ | {"PATH": f"{pathlib.Path(PROGRAM).parent}:{os.environ['PATH']}", "no_proxy": "*"}
        with (self.scratch / "errors").open("w") as errors:
            shell = subprocess.Popen(
                ["bash", "-ec", script + "wait"],
                cwd=self.scratch,
                env=environment,
                stderr=errors,
                stdin=subprocess.DEVNULL,
                start_new_session=True,
            )
        try:
            self.assertEqual(shell.wait(SECONDS), 0, (self.scratch / "errors").read_text()[-3000:])
        finally:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(shell.pid, signal.SIGKILL)
        outputs = [(self.scratch / f"step-{number}").read_text() for number in range(len(steps))]
        for (command, expected), output in zip(steps, outputs, strict=True):
            lines = iter(output.splitlines())
            for wanted in expected if matches else []:
                if wanted.strip() not in ("", "..."):
                    self.assertTrue(
                        any(has_shape_of(line, wanted) and matches(line, wanted) for line in lines),
                        f"{page}: {command} should print\n{wanted}\nbut printed\n{output}",
                    )
        return outputs

    def test_readme_and_the_pages_that_continue_it(self):
        outputs = self.follow("README.md", has_numbers_of)
        self.assertIn('"items":[{"item":"assam"', outputs[-1])
        self.follow("docs/recommending.md")  # Many of its scores are tied, so their order is arbitrary.
        self.follow("docs/evaluation.md", has_numbers_of)
        self.follow("docs/embeddings.md")
        self.follow("docs/updating.md")
        self.assertIn('"erased":true', self.follow("docs/writes.md")[0])

    def test_shop_tutorial(self):
        outputs = self.follow("docs/shop.md", has_shape_of)
        self.assertEqual(outputs[-3].count("a-new-visitor"), 3)
        self.assertIn("shop.model", outputs[-2])
        self.assertEqual(outputs[-1].count("cart\t"), 3)

    @long_only
    def test_job_tutorial(self):
        self.follow("docs/job-tutorial.md", has_shape_of)
        self.assertRegex((self.scratch / "job.log").read_text(), "rank 1 .*lost")
        self.assertIn('"final_level": "eventual"', (self.scratch / "disturbed.json").read_text())

    def test_side_features(self):
        self.assertIn("gyokuro", "".join(map(str, self.follow("docs/features.md"))))

    def test_migration_guide(self):
        self.write("ratings.csv", "user,item,rating\n" + generated_ratings(","))
        (self.scratch / "ratings").mkdir()
        self.write("ratings/part-00000.csv", "user,item,rating\n" + generated_ratings(","))
        for output in self.follow("docs/migrating.md"):
            self.assertIn("trained als", output)

    def follow_tutorial(self, ratings, matches):
        (self.scratch / "ml-1m").mkdir()
        self.write("ml-1m/ratings.dat", ratings.replace("\n", "::978300760\n"))
        outputs = self.follow("docs/tutorial.md", matches)
        for response in outputs[-3:-1]:
            self.assertEqual(response.count('"score"'), 2, response)
        self.assertTrue((self.scratch / "top10.csv").read_text().startswith("user,item,score\n1,"))

    def test_tutorial_on_generated_data(self):
        self.follow_tutorial(generated_ratings("::"), has_shape_of)

    @unittest.skipUnless(
        MOVIELENS.exists(), "SKIPPED: MovieLens 1M is absent, so the tutorial's numbers are not checked"
    )
    @long_only
    def test_tutorial_on_movielens(self):
        self.follow_tutorial(gzip.decompress(MOVIELENS.read_bytes()).decode(), has_numbers_of)

    def test_reference_pages_are_current(self):
        command = [sys.executable, SOURCE / "scripts/lib/reference_pages.py", "--check", pathlib.Path(PROGRAM).parent]
        finished = subprocess.run(command, capture_output=True, text=True, timeout=SECONDS, check=False)
        self.assertEqual(finished.returncode, 0, finished.stderr)


if __name__ == "__main__":
    unittest.main()
