#!/usr/bin/env python3
"""Ids from the file to the answer: only those with entries, as written, and found again by later files."""
import csv
import io
import json
import unittest

from program import ProgramTest, settings

CONFIG = """[data]
train = "ratings.csv"
[model]
rank = 2
[solver]
epochs = 3
[compute]
threads = 1
backend = "cpu"
[output]
model = "model"
keep_seen = false
"""

# Text that a shell, a browser, a spreadsheet, JSON or a log could take for more than text.
ODD_USERS = ["=1+1", "+SUM(A1:A9)", "@cmd", "$(touch x)", "`touch x`", "a;touch x"]
ODD_ITEMS = ["<script>alert(1)</script>", "5\" pipe", "\"Heroes\"", "Alien, the", "O'Hara & Sons", "%s{}\\n",
             "../../etc", "</td>&amp;", "Am\u00e9lie \U0001f600"]


def as_csv(rows):
    text = io.StringIO()
    csv.writer(text, lineterminator="\n").writerows(rows)
    return text.getvalue()


class IdsTest(ProgramTest):
    def setUp(self):
        super().setUp()
        self.write("run.toml", CONFIG)

    def train(self, text, name="ratings.csv", **tables):
        self.write(name, text)
        return self.call("train", "run.toml", *settings(data={"train": name, **tables.pop("data", {})}, **tables))

    def recommended(self, *arguments):
        lines = self.run_well("recommend", "model", *arguments).splitlines()
        return [tuple(line.split("\t")[:2]) for line in lines]

    def test_ids_without_entries_are_nowhere(self):
        trained = self.train("0 0 5\n0 1 3\n1 0 4\n1 9 1\n4 1 5\n4 9 2\n", "ratings.txt")
        self.assertIn("3 users, 3 items, 6 training interactions", trained.stderr)
        everyone = self.recommended("--users", "all")
        self.assertEqual([pair for pair in everyone if pair[0] == "4"], everyone[6:])
        self.assertEqual({user for user, _ in everyone}, {"0", "1", "4"})
        self.assertEqual({item for _, item in everyone}, {"0", "1", "9"})
        self.assertEqual(self.recommended("--users", "0", "--exclude", "ratings.txt"), [("0", "9")])
        similar = self.run_well("similar", "model", "--items", "9", "--top", "50").splitlines()
        self.assertEqual({line.split("\t")[1] for line in similar}, {"0", "1"})
        for command in (["recommend", "model", "--users", "3"], ["similar", "model", "--items", "5"]):
            self.assertIn("the training set has no interactions for", self.call(*command).stderr)
        for data in ("ratings.txt", "prepared"):
            if data == "prepared":
                self.run_well("prepare", "ratings.txt", "--out", data)
            said = json.loads(self.run_well("inspect", data, "--json"))
            self.assertEqual((said["users"], said["items"], said["entries"]), (3, 3, 6))
            self.assertEqual((said["user_ids"], said["item_ids"]), (["0", "1", "4"], ["0", "1", "9"]))

    def test_a_matrix_keeps_its_own_numbers(self):
        matrix = "%%MatrixMarket matrix coordinate integer general\n4 5 6\n1 1 5\n1 2 3\n2 1 4\n2 5 1\n4 2 5\n4 5 2\n"
        self.assertEqual(self.train(matrix, "r.mtx").returncode, 0)
        said = json.loads(self.run_well("inspect", "r.mtx", "--json"))
        self.assertEqual((said["user_ids"], said["item_ids"]), (["1", "2", "4"], ["1", "2", "5"]))
        self.assertEqual(self.recommended("--users", "1", "--exclude", "r.mtx"), [("1", "5")])
        self.assertEqual(self.recommended("--history", "r.mtx"), [("1", "5"), ("2", "2"), ("4", "1")])
        self.write("seen.csv", "1,2\n1,5\n")
        self.assertEqual(self.recommended("--users", "1", "--exclude", "seen.csv"), [("1", "1")])

    def test_a_size_that_no_entries_fill_is_refused(self):
        self.write("r.mtx", "%%MatrixMarket matrix coordinate pattern general\n4000000000 4000000000 2\n1 1\n2 2\n")
        refused = self.call("inspect", "r.mtx")
        self.assertEqual(refused.returncode, 2)
        self.assertRegex(refused.stderr, "declares 4000000000 users.*limit is 64 rows per interaction")

    def test_later_files_are_read_by_the_ids_of_the_model(self):
        rows = [("ada", "034545104X", 5), ("ada", "0155061224", 4), ("bob", "034545104X", 3), ("bob", "0155061224", 5),
                ("bob", "0521795028", 4), ("cyd", "0521795028", 2), ("cyd", "0155061224", 5)]
        self.train(as_csv([("user", "isbn", "rating"), *rows]))
        self.write("seen.csv", "ada,0155061224,4\n")
        self.assertNotIn(("ada", "0155061224"), self.recommended("--users", "ada", "--exclude", "seen.csv"))
        self.write("others.csv", "eve,1,4\ndan,0155061224,2\n")
        told = self.call("recommend", "model", "--users", "ada", "--exclude", "others.csv").stderr
        self.assertIn("others.csv: the model does not know any of the 2 users, 1 of the 2 items", told)
        told = self.call("evaluate", "model", "--data", "others.csv", "--metrics", "rmse").stderr
        self.assertIn("others.csv: the model does not know any of the 2 users, 1 of the 2 items", told)
        told = self.train(as_csv([("user", "isbn", "rating"), *rows]), data={"test": "others.csv"}).stderr
        self.assertIn("others.csv: the model does not know any of the 2 users, 1 of the 2 items", told)

    def test_whole_numbers_may_have_a_point(self):
        self.train("userId,movieId,rating\n1.0,31.0,2\n1.0,29.0,3\n15.0,31.0,4\n15.0,7.0,1\n")
        self.write("seen.csv", "1,31,3\n1,29,4\n")
        self.assertEqual(self.recommended("--users", "1", "--exclude", "seen.csv"), [("1", "7")])

    def test_a_model_remembers_how_files_are_laid_out(self):
        rows = [(day, f"v{user}", user * item % 5 + 1, f"i{item}") for day, (user, item) in
                enumerate((user, item) for user in range(6) for item in range(5) if (user + item) % 3)]
        table = "".join(";".join(map(str, row)) + "\n" for row in [("day", "who", "how_much", "what"), *rows])
        columns = {"data.columns": '{user = "who", item = "what", value = "how_much"}'}
        self.write("log.csv", table)
        chosen = [word for key, value in columns.items() for word in ("--set", f"{key}={value}")]
        self.run_well("train", "run.toml", *settings(data={"train": "log.csv"}), *chosen)
        seen = {f"i{item}" for item in range(5) if item % 3}
        rest = {("v0", f"i{item}") for item in range(5)} - {("v0", item) for item in seen}
        self.assertEqual(set(self.recommended("--users", "v0", "--exclude", "log.csv")), rest)
        self.write("pairs.csv", "what;who\n" + "".join(f"{item};v0\n" for item in seen))
        self.assertEqual(set(self.recommended("--users", "v0", "--exclude", "pairs.csv")), rest)
        self.write("plain.csv", "".join(f"v0,{item}\n" for item in seen))
        self.assertEqual(set(self.recommended("--users", "v0", "--exclude", "plain.csv")), rest)
        self.write("other.csv", "a,b,c\n" + "".join(f"9,{item},v0\n" for item in seen))
        given = self.recommended("--users", "v0", "--exclude", "other.csv", "--columns", "user=c,item=b")
        self.assertEqual(set(given), rest)
        refused = self.call("recommend", "model", "--users", "v0", "--exclude", "other.csv", "--columns",
                            "user=d,item=b")
        self.assertEqual(refused.returncode, 2)
        self.assertIn('there is no column "d"', refused.stderr)

    def test_text_stays_text(self):
        rows = [(user, item, 1 + (n * m) % 5) for n, user in enumerate(ODD_USERS) for m, item in enumerate(ODD_ITEMS)]
        trained = self.train(as_csv([("user", "item", "rating"), *rows]))
        self.assertEqual(trained.returncode, 0, trained.stderr)
        self.assertIn("first interaction: user =1+1, item <script>alert(1)</script>", trained.stderr)
        said = json.loads(self.run_well("inspect", "ratings.csv", "--json"))
        self.assertEqual((said["user_ids"], said["item_ids"]), (sorted(ODD_USERS), sorted(ODD_ITEMS, key=str.encode)))
        pairs = {(user, item) for user in ODD_USERS for item in ODD_ITEMS}
        for name, separator in (("tsv", "\t"), ("csv", ",")):
            text = self.run_well("recommend", "model", "--users", "all", "--output-format", name)
            self.assertEqual({tuple(row[:2]) for row in csv.reader(io.StringIO(text), delimiter=separator)}, pairs)
        lists = map(json.loads, self.run_well("recommend", "model", "--users", "all", "--output-format",
                                              "json").splitlines())
        self.assertEqual({(one["id"], place["item"]) for one in lists for place in one["items"]}, pairs)
        for user in ODD_USERS:
            self.assertEqual(len(self.recommended("--users", user)), len(ODD_ITEMS))
        self.run_well("export", "model", "--output-format", "text", "--out", "exported")
        with open(self.scratch / "exported/items.txt", newline="") as file:
            self.assertEqual({row[0] for row in csv.reader(file, delimiter="\t")}, set(ODD_ITEMS))
        self.assertFalse((self.scratch / "x").exists())

    def test_an_id_is_one_in_all_its_forms(self):
        composed, apart = "Zo\u00eb", "Zoe\u0308"
        self.train(f"user,item,rating\n{composed},New\u00a0York,5\n{apart},\"two\nlines\",4\nbob,New York,3\nbob,x,1\n")
        self.assertEqual({user for user, _ in self.recommended("--users", "all")}, {composed, "bob"})
        for user in (composed, apart):
            self.assertEqual({item for _, item in self.recommended("--users", user)}, {"New York", "two lines", "x"})

    def test_a_slip_is_answered_by_a_question(self):
        self.train("user,item,rating\nada,Das Boot,5\nada,Amelie,4\nbob,Das Boot,3\n")
        slips = (("recomend model --users ada", "unknown command recomend; did you mean recommend?"),
                 ("recommend model --user ada", "--user; did you mean --users?"),
                 ("recommend model --users adda", "does not know adda; did you mean ada?"),
                 ("similar model --items amelia", "does not know amelia; did you mean Amelie?"))
        for command, question in slips:
            refused = self.call(*command.split())
            self.assertEqual(refused.returncode, 2)
            self.assertIn(question, refused.stderr)


if __name__ == "__main__":
    unittest.main()
