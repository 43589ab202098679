#!/usr/bin/env python3
"""`concerto import` is the inverse of `concerto export`."""
import random
import unittest

from program import ProgramTest


class ImportTest(ProgramTest):
    def write_factors(self, users, items="x\t1\t0\ny\t0\t2\n"):
        (self.scratch / "factors").mkdir(exist_ok=True)
        self.write("factors/users.txt", users)
        self.write("factors/items.txt", items)

    def error_of(self, *arguments):
        finished = self.call("import", *arguments, "--out", "refused")
        self.assertEqual(finished.returncode, 2, finished.stderr)
        self.assertFalse((self.scratch / "refused").exists())
        return finished.stderr

    def test_an_exported_model_gives_the_same_answers(self):
        draw = random.Random(1)
        self.write("data.csv", "user,item,rating\n" + "".join(
            f'"""u"" {user}",{item * 7},{draw.randint(1, 5)}\n'
            for user in range(30) for item in draw.sample(range(1, 20), 6)))
        common = ["--set", "model.regularization=0.1", "--set", "model.regularization_exponent=1"]
        for objective, own in (("explicit", ["--set", "model.bias_regularization=0.2"]),
                               ("implicit", ["--set", "model.alpha=2"])):
            self.run_well("train", "data.csv", "--objective", objective, "--factors", 4, "--out", "trained", *common,
                          *own)
            for form in ("npy", "text"):
                with self.subTest(objective=objective, form=form):
                    self.run_well("export", "trained", "--output-format", form, "--out", form)
                    self.assertIn("30 users and 19 items with 4 factors",
                                  self.run_well("import", form, "--out", "imported", *common, *own))
                    for who in (["--users", "all", "--include-seen"], ["--history", "data.csv"]):
                        self.assertEqual(self.run_well("recommend", "imported", *who),
                                         self.run_well("recommend", "trained", *who))
                    self.run_well("export", "imported", "--output-format", form, "--out", f"{form}-again")
                    self.assertEqual(self.digests(f"{form}-again"), self.digests(form))

    def test_text_needs_no_other_files_and_ratings_are_not_clipped(self):
        self.write_factors("-5\t3\t4\r\n7\t1\t0\r\n")
        self.run_well("import", "factors", "--objective", "explicit", "--out", "model", "--tag", "first")
        lines = self.run_well("recommend", "model@first", "--users=-5", "--include-seen", "--scores", "rating")
        self.assertEqual([(item, float(score)) for _, item, score in map(str.split, lines.splitlines())],
                         [("y", 8.0), ("x", 3.0)])
        self.assertRegex(self.run_well("inspect", "model"), r"values +unknown")
        self.assertIn("first", self.run_well("versions", "model"))

    def test_text_is_utf8_or_has_a_byte_order_mark(self):
        self.write_factors("")
        for encoding in ("utf-8-sig", "utf-16"):
            (self.scratch / "factors/users.txt").write_text("m\u00fcller\t1\t0,5\nzed\t1\t2\n", encoding=encoding)
            self.run_well("import", "factors", "--out", "model")
            self.assertEqual(self.run_well("recommend", "model", "--users", "all", "--include-seen").split()[0],
                             "m\u00fcller")
        (self.scratch / "factors/users.txt").write_text("zo\u00eb\t1\t0,5\n", encoding="cp1252")
        self.assertIn("save the file as UTF-8", self.error_of("factors"))

    def test_whole_decimals_are_integer_ids(self):
        self.write_factors("0.0\t3\t4\n12.0\t1\t0\n")
        self.run_well("import", "factors", "--out", "model")
        lines = self.run_well("recommend", "model", "--users", "all", "--include-seen").splitlines()
        self.assertEqual({line.split()[0] for line in lines}, {"0", "12"})

    def test_invalid_files_are_named(self):
        self.assertIn("expected a directory that contains users.npy", self.error_of("absent"))
        for users, message in (("a\t1\t2\nb\t1\n", "users.txt:2: expected 2 numbers after the id, found 1"),
                               ("a\t1\tone\n", 'users.txt:1: "one" is not a number'),
                               ("a 1 2\n", "separated by tabs"),
                               ("", "there are no factors"),
                               ("a\t1\tnan\n", "NaN or infinite"),
                               ("a\t1\t2\na\t3\t4\n", 'the same id "a"'),
                               ("a\t1\n", "the items have 2 factors, but the users have 1")):
            self.write_factors(users)
            self.assertIn(message, self.error_of("factors"))
        self.write_factors("a\t1\t2\n")
        self.run_well("import", "factors", "--out", "model")
        self.run_well("export", "model", "--output-format", "npy", "--out", "arrays")
        self.write("arrays/item_ids.txt", "x\n")
        self.assertIn("1 ids for 2 rows", self.error_of("arrays"))
        array = self.scratch / "arrays/users.npy"
        array.write_bytes(array.read_bytes()[:-4])
        self.assertIn("does not fit its shape (1, 2)", self.error_of("arrays"))
        array.write_bytes(b"text")
        self.assertIn("not a NumPy array", self.error_of("arrays"))


if __name__ == "__main__":
    unittest.main()
