#!/usr/bin/env python3
"""What earlier releases stored opens whole, and what worked with them works: their calls, flags, keys and reports."""
import json
import os
import pathlib
import shutil
import signal
import subprocess
import typing
import unittest

import answers
import matching
import renamed
import scenarios
import stored

HERE = pathlib.Path(__file__).resolve().parent
RELEASES = sorted(path.parent for path in HERE.glob("releases/*/accepted.json"))
PROGRAMS = {"concerto": os.environ["CONCERTO"], "concerto-launch": os.environ["CONCERTO_LAUNCH"]}


class CompatibilityTest(unittest.TestCase):
    """Every test runs in copies of what a release has stored."""

    def releases(self, part: str) -> typing.Iterator[tuple[pathlib.Path, pathlib.Path]]:
        """Yields each recording that has `part`, with a folder in which its calls can be made."""
        releases = [release for release in RELEASES if (release / part).exists()]
        self.assertTrue(releases)
        for release in releases:
            with stored.workspace(release) as folder:
                yield release, folder

    def test_stored_models_and_data_give_the_same_answers(self) -> None:
        for release, folder in self.releases("answers.json"):
            for command, kept in renamed.current(json.loads((release / "answers.json").read_bytes())):
                with self.subTest(f"{release.name}: {' '.join(command)}"):
                    now = answers.answer(PROGRAMS, command, folder)
                    self.assertEqual(answers.difference(command[0], kept, now), "")

    def test_scenarios_give_the_same_answers(self) -> None:
        paths = sorted(HERE.glob("releases/*/scenarios/*.json"))
        self.assertTrue(paths)
        for path in paths:
            release = path.parents[1]
            with self.subTest(f"{release.name}: {path.stem}"), stored.workspace(release) as folder:
                if mismatch := scenarios.first_mismatch(PROGRAMS, json.loads(path.read_bytes()), folder):
                    self.fail(mismatch)

    def test_results_of_a_sweep_give_a_page(self) -> None:
        for release, folder in self.releases("results.json"):
            shutil.copy(release / "results.json", folder)
            answers.run_well(PROGRAMS, ["concerto", "bench-page", "results.json", "--out", "page.html"], folder)
            self.assertIn("As fast as it goes", (folder / "page.html").read_text(encoding="utf-8"))

    def test_every_flag_and_key_is_taken(self) -> None:
        made = []  # Release 0.2.0 repeats the calls of 0.1.0.
        for release, folder in self.releases("accepted.json"):
            for call in renamed.current(json.loads((release / "accepted.json").read_bytes())):
                if call in made:
                    continue
                made.append(call)
                # Another program on this machine may be using the server's default port.
                free_port = ["--listen", "127.0.0.1:0"] if call[1] == "serve" and "--listen" not in call else []
                with self.subTest(f"{release.name}: {' '.join(call)}"):
                    self.assertEqual(answers.refusal(PROGRAMS, call + free_port, folder), "")

    def test_a_flag_or_key_that_never_was_is_noticed(self) -> None:
        with stored.workspace() as folder:
            for words in (["--no-such-flag", "1"], ["--set", "model.no_such_key=1"]):
                call = ["concerto", "train", "runs/explicit.toml", "--set", "data.train=absent", *words]
                self.assertNotEqual(answers.refusal(PROGRAMS, call, folder), "")

    def test_a_removed_key_is_refused_with_its_upgrade_step(self) -> None:
        with stored.workspace() as folder:
            for key in renamed.REMOVED_KEYS:
                done = answers.run(PROGRAMS, ["concerto", "train", "runs/explicit.toml", "--set", f"{key}=0.1"], folder)
                self.assertEqual(done.returncode, 2)
                self.assertRegex(done.stderr, f"{key} has been removed, because .*; delete it")

    def test_reports_have_every_field(self) -> None:
        for release, folder in self.releases("reports"):
            for path in sorted((release / "reports").glob("*.json")):
                with self.subTest(f"{release.name}: {path.stem}"):
                    kept = json.loads(path.read_bytes())
                    now = answers.report(PROGRAMS, renamed.current_call(kept["call"]), folder)
                    lacking = answers.lacking(kept["report"], now)
                    self.assertEqual([place for place in lacking if not renamed.REMOVED_FIELDS.search(place)], [])

    def test_exit_status(self) -> None:
        with stored.workspace(RELEASES[0]) as folder:
            for program in PROGRAMS:
                self.assertTrue(answers.run_well(PROGRAMS, [program, "--version"], folder).startswith(program))
                self.assertTrue(answers.run_well(PROGRAMS, [program, "--help"], folder))
                self.assertEqual(answers.run(PROGRAMS, [program, "--no-such-flag"], folder).returncode, 2)
            ranks = ["concerto-launch", "--", "sh", "-c", "exit 7"]
            self.assertEqual(answers.run(PROGRAMS, ranks, folder).returncode, 7)
            with pathlib.Path("/dev/full").open("w", encoding="ascii") as full:
                refused = subprocess.run([PROGRAMS["concerto"], "inspect", "models/explicit"], cwd=folder, stdout=full,
                                         stderr=subprocess.DEVNULL, timeout=answers.SECONDS, check=False)
            self.assertEqual(refused.returncode, 1)
            self.assertEqual(self.status_when_interrupted(folder), 130)

    @staticmethod
    def status_when_interrupted(folder: pathlib.Path) -> int:
        """Of a training whose first epoch takes seconds, on Ctrl-C at its first line."""
        words = [PROGRAMS["concerto"], "train", "runs/explicit.toml", "--set", "compute.backend=reference", "--set",
                 "model.rank=512"]
        with subprocess.Popen(words, cwd=folder, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE) as process:
            assert process.stderr is not None
            process.stderr.readline()
            process.send_signal(signal.SIGINT)
            process.communicate(timeout=answers.SECONDS)
            return process.returncode


class TamperingTest(unittest.TestCase):
    """The scenarios of release 0.2.0 fail when a copy of a stored file or of a recorded answer is changed."""

    RELEASE = HERE / "releases/0.2.0"

    def recording(self, name: str) -> str:
        return (self.RELEASE / f"scenarios/{name}.json").read_text(encoding="ascii")

    def test_a_changed_file_is_noticed(self) -> None:
        for name, pattern in (("versions", "models/versioned/versions/tuesday/item_factors.bin"),
                              ("encryption", "models/encrypted/item_factors.bin"),
                              ("resuming-in-one-process", "snapshots/sgd/*-epoch-4/part-0.bin"),
                              ("tokens-and-audit-logs", "access/train.audit")):
            with self.subTest(pattern), stored.workspace(self.RELEASE) as folder:
                (file,) = folder.glob(pattern)
                content = bytearray(file.read_bytes())
                content[-20] ^= 1
                file.write_bytes(content)
                self.assertTrue(scenarios.first_mismatch(PROGRAMS, json.loads(self.recording(name)), folder))

    def test_a_changed_answer_is_noticed(self) -> None:
        for old, new, place in (('"status": 200', '"status": 201', ".status"), ('"lag"', '"lags"', ".output.lags"),
                                ('"score": 0.', '"score": 1.', ".output.items"),
                                ('"<number>"', '"<text>"', ".output.age_seconds")):
            with self.subTest(new), stored.workspace(self.RELEASE) as folder:
                changed = json.loads(self.recording("serving").replace(old, new, 1))
                self.assertIn(f"\n{place}", scenarios.first_mismatch(PROGRAMS, changed, folder))

    def test_a_changed_title_is_noticed_in_a_tie(self) -> None:
        mug, tray = ({"item": name, "score": 0.5, "title": name} for name in ("mug", "tray"))
        self.assertFalse(matching.mismatches([mug, tray], [tray, mug]))
        self.assertTrue(matching.mismatches([mug, tray], [tray, mug | {"title": "tray"}]))


if __name__ == "__main__":
    unittest.main()
