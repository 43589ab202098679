#!/usr/bin/env python3
"""Output for spreadsheets: the cells of a workbook, and the warning about formulas in CSV."""
import csv
import io
import os
import re
import subprocess
import unittest
import zipfile
from xml.etree import ElementTree

from long_runs import long_only
from program import PROGRAM, ProgramTest

MAIN = "{http://schemas.openxmlformats.org/spreadsheetml/2006/main}"
IDS = ["=1+1", "+1", "-1", "@x", "007", "1e5", "1-2", "12345678901234567890", "caf\u00e9 \U0001f375", 'say "hi"', "a,b",
       "<b>&amp;", "_x0041_", "TRUE", "x" * 300]


class SpreadsheetTest(ProgramTest):
    def train(self, users, items):
        with open(self.scratch / "data.csv", "w", encoding="utf-8", newline="") as file:
            pairs = [(users[k % len(users)], items[k % len(items)]) for k in range(max(len(users), len(items)))]
            csv.writer(file).writerows([("user", "item"), *pairs])
        self.write("run.toml", 'data.train = "data.csv"\nmodel = {objective = "implicit", rank = 2}\n'
                               'output.model = "m"\nsolver.epochs = 2\n')
        self.run_well("train", "run.toml")

    def refused(self, *words):
        finished = self.call(*words)
        self.assertEqual(finished.returncode, 2, finished.stderr)
        return finished.stderr

    def cells(self, name):
        """The rows of a workbook, with text cells as strings and other cells as numbers."""
        with zipfile.ZipFile(self.scratch / name) as archive:
            parts = {part: ElementTree.fromstring(archive.read(part)) for part in archive.namelist()}
        sheet = parts["xl/worksheets/sheet1.xml"]
        self.assertEqual(list(sheet.iter(MAIN + "f")), [])

        def value(cell):
            if cell.get("t") != "inlineStr":
                return float(cell.findtext(MAIN + "v"))
            return re.sub("_x([0-9A-F]{4})_", lambda match: chr(int(match[1], 16)), "".join(cell.itertext()))

        return [[value(cell) for cell in row] for row in sheet.iter(MAIN + "row")]

    def test_a_workbook_has_the_rows_of_csv_with_ids_as_text(self):
        self.train(["=ann", "007"], IDS)
        for command in (["recommend", "m", "--users", "all", "--include-seen"], ["similar", "m", "--items", "all"],
                        ["explain", "m", "--user", "007", "--item", "007"]):
            text = self.run_well(*command, "--top", 99, "--output-format", "csv", "--write-header")
            header, *rows = csv.reader(io.StringIO(text))
            rows = [[*row[:-1], float(row[-1])] for row in rows]
            for flags, expected in (([], rows), (["--write-header"], [header, *rows])):
                finished = self.call(*command, "--top", 99, "--output-format", "excel", "--out", "top.xlsx", *flags)
                self.assertNotIn("warning", finished.stderr)
                self.assertEqual(self.cells("top.xlsx"), expected)
            if command[0] == "recommend":
                self.assertEqual({row[1] for row in rows}, set(IDS))

    def test_ids_with_control_characters_and_ids_that_do_not_fit(self):
        self.train(["ann", "bob"], ["mug", "cap"])
        command = ["recommend", "m", "--fallback", "popular", "--top", "1", "--output-format", "excel"]
        self.run_well(*command, "--users", " a\r\nb\x01", "--out", "top.xlsx")
        self.assertEqual(self.cells("top.xlsx")[0][0], " a\r\nb\x01")
        for user, message in (("x" * 32768, "at most 32,767"), (os.fsdecode(b"caf\xe9"), "not valid UTF-8")):
            self.assertIn(message, self.refused(*command, "--users", user, "--out", "other.xlsx"))
        self.assertNotIn("other.xlsx", self.names())

    @long_only
    def test_more_rows_than_a_sheet_holds(self):
        self.train([f"u{k}" for k in range(1025)] * 2, [f"i{k}" for k in range(1100)])
        said = self.refused("recommend", "m", "--users", "all", "--top", 1024, "--output-format", "excel", "--out",
                            "top.xlsx")
        self.assertIn("1,048,576 rows", said)
        self.assertNotIn("top.xlsx", self.names())

    def test_where_a_workbook_is_written(self):
        self.train(["ann", "bob"], ["mug", "cap"])
        command = ["recommend", "m", "--users", "all"]
        self.run_well(*command, "--out", "top.xlsx")
        self.run_well(*command, "--output-format", "excel", "--out", "top")
        self.assertEqual(*((self.scratch / name).read_bytes() for name in ("top", "top.xlsx")))

        def write_to(output):
            return subprocess.run([PROGRAM, *command, "--output-format", "excel"], cwd=self.scratch, stdout=output,
                                  stderr=subprocess.PIPE, check=False, timeout=60)

        self.assertEqual(write_to(subprocess.PIPE).stdout, (self.scratch / "top").read_bytes())
        try:
            ends = os.openpty()
        except OSError:
            print("SKIPPED: the test of output to a terminal needs /dev/pts")
            return
        for end in ends:
            self.addCleanup(os.close, end)
        self.assertIn(b"pass --out FILE.xlsx", write_to(ends[1]).stderr)

    def test_csv_is_verbatim_and_warns_once_of_formulas(self):
        self.train(["ann", "bob"], ["mug", "cap"])
        formulas = ["=1+1", "+1", "@x", "-x", "-1+2", "-inf"]
        for user in [*formulas, "-1", "-1.5", "-1e5", "-", "a=b", "007"]:
            finished = self.call("recommend", "m", f"--users={user}", "--fallback", "popular", "--output-format", "csv")
            self.assertEqual([line.split(",")[0] for line in finished.stdout.splitlines()], [user, user])
            self.assertEqual(finished.stderr.count("as a formula"), int(user in formulas), user)
        self.assertNotIn("formula", self.call("recommend", "m", "--users==1+1", "--fallback", "popular").stderr)


if __name__ == "__main__":
    unittest.main()
