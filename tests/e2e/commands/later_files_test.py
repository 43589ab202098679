#!/usr/bin/env python3
"""A model stores the encoding and the joining of items, and reads later files alike."""
import unittest

from program import ProgramTest

SMALL = ("--objective", "implicit", "--factors", 4, "--epochs", 2, "--threads", 1, "--out", "model")
TEAS = [f"\u0447\u0430\u0439 {number}" for number in range(12)]
LOG = "user,item\n" + "".join(f"u{user},{TEAS[(user + k) % 12]}\n" for user in range(24) for k in range(3))


class LaterFilesTest(ProgramTest):
    def encode(self, name, text, encoding):
        (self.scratch / name).write_text(text, encoding=encoding)
        return name

    def refusal(self, *arguments):
        finished = self.call(*arguments)
        self.assertEqual(finished.returncode, 2, finished.stderr)
        return finished.stderr

    def items(self):
        lines = self.run_well("recommend", "model", "--users", "u0", "--include-seen", "--top", 99).splitlines()
        return {line.split("\t")[1] for line in lines}

    def test_the_stored_encoding_garbles_no_later_file(self):
        self.assertRegex(self.refusal("train", self.encode("log.csv", LOG, "cp1251"), *SMALL),
                         "log.csv:2: .*--encoding windows-1252")
        self.run_well("train", "log.csv", "--encoding", "windows-1251", *SMALL)
        for encoding in ("cp1251", "utf-8", "utf-8-sig", "utf-16"):
            self.run_well("update", "model", self.encode("new.csv", f"user,item\n{encoding},{TEAS[0]}\n", encoding),
                          "--out", "model")
        self.assertEqual(self.items(), set(TEAS))

    def test_catalogs_and_features_have_their_own_encoding(self):
        rows = "".join(f"{tea},{tea} \u0436,{'ab'[number % 2]}\n" for number, tea in enumerate(TEAS))
        self.encode("items.csv", "item,title,kind\n" + rows, "koi8-r")
        train = ("train", self.encode("log.csv", LOG, "utf-8"), *SMALL, "--item-features")
        recommend = ("recommend", "model", "--users", "u0", "--catalog", "items.csv")
        own = ("--catalog-encoding", "koi8-r")
        self.run_well(*train, self.encode("plain.csv", "item,title,kind\n" + rows, "utf-8"))
        for command in (recommend, ("add", "model", "--item-features", "items.csv"), (*train, "items.csv")):
            self.assertRegex(self.refusal(*command), "items.csv:2: .*--catalog-encoding")
            self.run_well(*command, *own)
        self.assertIn("\u0436", self.run_well(*recommend))

    def test_an_unused_column_of_a_catalog_may_have_any_bytes(self):
        self.run_well("train", self.encode("log.csv", LOG.replace(TEAS[0][:-1], "t"), "utf-8"), *SMALL)
        self.encode("items.csv", "item,title,kind\n" + "".join(f"t{k},Tea {k},gr\xfcn\n" for k in range(12)), "latin-1")
        recommend = ("recommend", "model", "--users", "u0", "--catalog", "items.csv")
        self.assertIn("Tea", self.run_well(*recommend))
        self.assertIn("--catalog-encoding", self.refusal(*recommend, "--where", "kind=gr\xfcn"))

    def test_a_short_update_splits_items_as_training_did(self):
        self.write("log.csv", "user,items\n" + "".join(
            f"u{user},{'|'.join(f'p{(user + k) % 12}' for k in range(1 + user % 3))}\n" for user in range(24)))
        self.run_well("train", "log.csv", *SMALL)
        self.write("new.csv", "user,items\nu1,p5|p9\n")
        self.run_well("update", "model", "new.csv", "--out", "model")
        self.assertEqual(self.items(), {f"p{number}" for number in range(12)})

    def test_features_must_spell_the_ids_of_the_log(self):
        self.write("log.csv", LOG.replace(TEAS[0][:-1], "t"))
        self.write("items.csv", "item,kind\n" + "".join(f"{'tTT'[k % 3]}{k},{'ab'[k % 2]}\n" for k in range(12)))
        self.assertIn("only in zeros or case", self.refusal("train", "log.csv", *SMALL, "--item-features", "items.csv"))


if __name__ == "__main__":
    unittest.main()
