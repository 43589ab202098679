#!/usr/bin/env python3
"""Ranges, paths, pages and the options of similar items and of evaluation, against lists that are made by hand."""
import csv
import json
import unittest
import urllib.parse

from catalogs import WARM, write_catalog
from program import ProgramTest
from serving import Server


def items(answer):
    return [one["item"] for one in answer["items"]]


class ListOptionsTest(ProgramTest):
    def setUp(self):
        super().setUp()
        write_catalog(self.scratch)
        self.run_well("train", "train.csv", "--objective", "implicit", "--factors", 8, "--epochs", 3, "--out", "m")

    def listed(self, *words):
        return [line.split("\t")[1] for line in self.run_well(*words).splitlines()]

    def write_table(self, name, header, rows):
        with open(self.scratch / name, "w", newline="", encoding="utf-8") as file:
            csv.writer(file).writerows([header.split(","), *rows])

    def assert_filters(self, cells, *cases):
        """The items get the cells in turn. A case has conditions and the positions of the cells that pass."""
        self.write_table("c.csv", "item,title,z", [(f"i{k}", f"No. {k}", cells[k % len(cells)]) for k in range(WARM)])
        server = Server(self, "m", "--catalog", "c.csv")
        for conditions, passing in cases:
            with self.subTest(cells=cells, conditions=conditions):
                answer = server.answer("/recommend", {"user": "u1", "top": WARM, "include_seen": True,
                                                      "where": conditions})
                self.assertEqual({int(item[1:]) % len(cells) for item in items(answer)}, passing)
                self.assertNotIn("warnings", answer)
        return server

    def test_numbers_and_negation(self):
        for cells in (["2.50", "10", "20.5", "1299.00", "", "50.02"],
                      ["$2.50", "$10", "$20.50", "$1,299", "", "$50.02"],
                      ["2,50 \u20ac", "10 \u20ac", "20,50 \u20ac", "1.299,00 \u20ac", "", "50,02 \u20ac"],
                      ["2,50", "10,00", "20,50", "1299,00", "", "50,02"]):
            server = self.assert_filters(
                cells, ("z=2.5", {0}), ("z>=10", {1, 2, 3, 5}), ("z > 10", {2, 3, 5}), ("z<20,5", {0, 1}),
                (["z>=10", "z<=20.5"], {1, 2}), ("z!=2.5", {1, 2, 3, 4, 5}), ({"z": [10, 1299]}, {1, 3}),
                ({"z": {">": 2.5, "<": 1299, "!=": [10]}}, {2, 5}), ("z>5000", set()))
        for where, remedy in (("z<cheap", "must be a number"), ({"z": {"~": 1}}, "<="), ("z", "price<20"),
                              ({"z": {"<": [1, 2]}}, "one value"), ("<3", "price<20")):
            self.assertIn(remedy, server.ask("/similar?item=i1", {"where": where}).body["error"]["message"])
        self.assert_filters(["36|44", "40", "38|39"], (["z>=38", "z<=42"], {1, 2}), ("z!=44", {1, 2}))
        self.assert_filters(["2025-12-31", "2026-01-30", "2026-02-01"], ("z>=2026-01-30", {1, 2}))
        self.assert_filters(["007", "7", "8"], ("z=007", {0}), ("z=7", {1}))
        server = self.assert_filters(["Acme", "Beta", "", "AC/DC", "Gamma"], ("z!=acme", {1, 2, 3, 4}),
                                     (["z!=Acme", "z!=Beta"], {2, 3, 4}), ("z=AC/DC", {3}))
        self.assertIn("no numbers", server.ask("/similar?item=i1&where=z>3").body["error"]["message"])

    def test_paths(self):
        for mark, separator in ((" > ", ", "), (">", "|"), ("/", ","), (" > ", ";")):
            cells = ["Shop/Home/Lights", "Shop/Home/Lights/Lamps", "Shop/Garden/Lights", "Shop/Home/Lightsabers",
                     "Shop+Shop/Garden+Shop/Garden/Pots+Shop/Home/Lights/Bulbs"]
            cells = [cell.replace("/", mark).replace("+", separator) for cell in cells]
            cases = (("z=Shop/Home/Lights", {0, 1, 4}), ("z=home/LIGHTS", {0, 1, 4}), ("z=Lights", {0, 1, 2, 4}),
                     ("z=Shop/Garden", {2, 4}), ("z!=Shop/Home/Lights", {2, 3}), ("z=Shop", {0, 1, 2, 3, 4}))
            server = self.assert_filters(cells, *((text.replace("/", mark), passing) for text, passing in cases))
            capped = items(server.answer("/recommend?user=u1&top=50&cap=z=2"))
            self.assertEqual(sorted(int(item[1:]) % 5 for item in capped), [0, 0, 1, 1, 2, 2, 3, 3, 4, 4])
        self.assert_filters(["Food, Drink > Tea", "Food, Drink > Tea > Green", "Toys > Balls"],
                            ("z=Food, Drink > Tea", {0, 1}))
        self.assert_filters(["Men > Shoes, Sale", "Men > Shoes", "Men > Hats"],
                            ("z=Sale", {0}), ("z=Men>Shoes", {0, 1}))
        server = self.assert_filters(["All|Hats", "All|Shoes", "All|Ties"])
        self.assertEqual(len(items(server.answer("/recommend?user=u1&cap=z=2"))), 6)

    def test_pages_are_parts_of_one_list(self):
        server = Server(self, "m", "--catalog", "items.csv", "--max-list", 100)
        for path, command in (("/recommend?user=u1", "recommend m --users u1"),
                              ("/recommend?user=x&fallback=popular", "recommend m --users x --fallback popular"),
                              ("/similar?item=i1", "similar m --items i1"),
                              ("/similar?item=x&fallback=popular", "similar m --items x --fallback popular")):
            whole = items(server.answer(f"{path}&cap=genre=2&top=100"))
            self.assertEqual(len(whole), 24)
            for offset in (0, 10, 20, 30):
                self.assertEqual(items(server.answer(f"{path}&cap=genre=2&offset={offset}")), whole[offset:offset + 10])
            self.assertEqual(self.listed(*command.split(), "--catalog=items.csv", "--cap=genre=2", "--offset=20"),
                             whole[20:])
        self.assertEqual(server.ask("/recommend?user=u1&offset=91").body["error"]["code"], "list_too_long")
        self.assertEqual(server.ask("/recommend?user=u1&offset=-1").status, 422)
        self.assertEqual(self.listed("recommend", "m", "--users", "u1", "--offset", 2**32 - 1), [])

    def test_similar_items_leave_out_what_a_user_has_seen(self):
        server = Server(self, "m", "--event-store", "events.db")
        seen = set(items(server.answer("/history?user=u1&top=100")))
        ranked = items(server.answer("/similar?item=i1&top=100"))
        fresh = [item for item in ranked if item not in seen]
        self.assertNotEqual(fresh[:40], ranked[:40])
        self.assertEqual(items(server.answer("/similar?item=i1&user=u1&top=40")), fresh[:40])
        self.assertEqual(items(server.answer("/similar?item=i1&user=u1&top=40&include_seen=true")), ranked[:40])
        self.write("more.csv", f"user,item\nu1,{fresh[0]}\nu2,{fresh[1]}\n")
        for option in ("--exclude", "--recent"):
            self.assertEqual(self.listed("similar", "m", "--items", "i1", "--user", "u1", option, "more.csv"),
                             fresh[1:11])
        done = self.call("similar", "m", "--items", "i1", "--user", "u3", "--history", "more.csv")
        self.assertIn("the history does not contain the user u3", done.stderr)
        server.answer("/interactions", {"user": "u1", "item": fresh[0]})
        answer = server.answer(f"/similar?items=i1&user=u1&recent={fresh[1]}&strong")
        self.assertEqual(items(answer["results"][0]), fresh[2:12])
        self.assertIn("does not know the user x", server.answer("/similar?item=i1&user=x")["warnings"][0])

    def test_misspelled_values_are_reported_or_refused(self):
        self.write("c.csv", "item,genre\ni1,Horror\ni2,Drama\ni3,Drama\n")
        words = ("recommend", "m", "--users", "u5", "--include-seen", "--catalog", "c.csv")
        done = self.call(*words, "--where", "genre=Drama", "--where", "genre=Horor", "--where", "genre!=Western")
        self.assertEqual((done.returncode, len(done.stdout.splitlines()), done.stderr.count("warning")), (0, 2, 1))
        self.assertIn('did you mean "Horror"?', done.stderr)
        server = Server(self, "m", "--catalog", "c.csv")
        self.assertRegex(self.call(*words, "--where", "genre=Horor").stderr, "error: .*no item passes.*did you mean")
        for where, message in (("genre!=Horor", 'did you mean "Horror"?'), ("gnere!=Horror", "has no column")):
            done = self.call(*words, "--where", where)
            reply = server.ask("/recommend?users=u5,u6&where=" + urllib.parse.quote(where))
            self.assertEqual((done.returncode, reply.status), (2, 422))
            self.assertIn(message, done.stderr)
            self.assertIn(message, reply.body["error"]["message"])
        self.assertNotIn("warnings", server.answer("/recommend", {"user": "u5", "where": "genre!=Western"}))

    def test_lists_hold_only_the_items_of_the_catalog(self):
        self.write("c.csv", "item,genre\ni1,Horror\ni2,Drama\ni3,Drama\nnew,Drama\n")
        server = Server(self, "m", "--catalog", "c.csv")
        for path, command in (("/recommend?user=u5&include_seen=true", "recommend m --users u5 --include-seen"),
                              ("/recommend?user=x&fallback=popular", "recommend m --users x --fallback popular"),
                              ("/similar?item=i9", "similar m --items i9")):
            self.assertCountEqual(items(server.answer(path)), ["i1", "i2", "i3"])
            self.assertCountEqual(self.listed(*command.split(), "--catalog", "c.csv"), ["i1", "i2", "i3"])
        self.assertCountEqual(items(server.answer("/items")), ["i1", "i2", "i3"])
        for ids, message in ((["i1", "I2"], 'it knows "i2"'), (["x1"], "knows none of the items"),
                             (["i1", *(f"x{k}" for k in range(50))], "knows only 1 of the items")):
            self.write_table("c2.csv", "item,genre", [(item, "Drama") for item in ids])
            done = self.call("recommend", "m", "--users", "u5", "--catalog", "c2.csv")
            self.assertEqual(done.returncode, 2)
            self.assertIn(message, done.stderr)

    def test_a_blocked_id_in_another_case_is_refused(self):
        for option, wrong, right, meant in (("--exclude-items-file", "I2\n", "I2\ni2\nnew\n", "i2"),
                                            ("--exclude", "u1,I2\n", "u1,I2\nu3,i2\nu1,new\n", "i2"),
                                            ("--exclude", "U1,i2\n", "U1,i2\nu1,i3\nnew,i2\n", "u1")):
            words = ("recommend", "m", "--users", "u1", option, "blocked.csv")
            self.write("blocked.csv", wrong)
            self.assertRegex(self.call(*words).stderr, f'error: .*it knows "{meant}"')
            self.write("blocked.csv", right)
            self.run_well(*words)
        self.write("blocked.txt", "i2\n")
        server = Server(self, "m", "--exclude-items-file", "blocked.txt")
        self.assertEqual([server.ask(f"/similar?item=i1&exclude={ids}").status for ids in ("I3", "I3,i3", "new")],
                         [422, 200, 200])
        self.write("next.txt", "I2\n").rename(self.scratch / "blocked.txt")
        server.await_reply("/similar?item=i1", lambda _: "it knows" in server.said())
        self.assertNotIn("i2", items(server.answer(f"/similar?item=i1&top={WARM}")))

    def test_evaluation_scores_the_lists_of_recommend(self):
        def report(*words):
            self.run_well("evaluate", "m", "--data", "warm.csv", "--metrics", "recall@5,ndcg@10", "--report", "r.json",
                          *words)
            return json.loads((self.scratch / "r.json").read_text())["final"]

        plain, loose = report(), report("--catalog", "items.csv", "--cap", "genre=100")
        for name in ("metrics", "popularity", "evaluated", "standard_errors"):
            self.assertEqual(loose[name], plain[name])
        self.write("recent.csv", "user,item\n" + "".join(f"u{user},i{user % WARM}\n" for user in range(0, 1200, 3)))
        rules = ["--catalog", "items.csv", "--where", "price<60", "--cap", "genre=7", "--offset", 1, "--min-count", 15]
        for options in (rules, ["--recent", "recent.csv"]):
            printed = self.run_well("recommend", "m", "--users", "all", *options).splitlines()
            self.write_table("lists.csv", "user,item", [line.split("\t")[:2] for line in printed])
            final = report("--lists", "lists.csv", *options)
            self.assertEqual(final["metrics"], final["other_lists"])
            self.assertNotEqual(final["metrics"], plain["metrics"])
        self.write("one.txt", "i7\n")
        final = report("--items-file", "one.txt")
        self.assertEqual(final["metrics"], final["popularity"])
        self.assertIn("ranking metrics", self.call("evaluate", "m", "--data", "ratings.csv", "--metrics", "rmse",
                                                   "--offset", 1).stderr)

    def test_a_history_keeps_the_prior_of_its_user(self):
        self.run_well("train", "train.csv", "--objective", "implicit", "--factors", 16, "--user-features", "users.csv",
                      "--out", "f")
        self.write("h.csv", "user,item\nu1203,i1\nstranger,i1\n")
        lines = self.run_well("recommend", "f", "--history", "h.csv", "--output-format", "json").splitlines()
        lists = {one["id"]: one["items"] for one in map(json.loads, lines)}
        server = Server(self, "f")
        features = next(row for row in csv.DictReader((self.scratch / "users.csv").read_text().splitlines())
                        if row.pop("user") == "u1203")
        for user, body in (("u1203", {"features": features}), ("u1203", {"user": "u1203"}), ("stranger", {})):
            for got, wanted in zip(lists[user], server.answer("/recommend", {"history": ["i1"], **body})["items"],
                                   strict=True):
                self.assertAlmostEqual(got["score"], wanted["score"], places=4)
        self.assertNotAlmostEqual(lists["u1203"][0]["score"], lists["stranger"][0]["score"], places=3)
        self.write("test.csv", f"user,item\nu1203,{lists['u1203'][0]['item']}\n")
        self.assertNotEqual(lists["u1203"][0]["item"], lists["stranger"][0]["item"])
        self.run_well("evaluate", "f", "--data", "test.csv", "--history", "h.csv", "--exclude", "train.csv",
                      "--metrics", "recall@1", "--report", "r.json")
        self.assertEqual(json.loads((self.scratch / "r.json").read_text())["final"]["metrics"], {"recall@1": 1})

    def test_a_history_shows_dislikes(self):
        self.write("r.csv", (self.scratch / "ratings.csv").read_text() + "critic,i1,1\nfan,i1,1\nfan,i2,5\n")
        self.run_well("train", "r.csv", "--objective", "implicit", "--min-value", 2, "--factors", 4, "--out", "liked")
        critic, fan = Server(self, "liked").answer("/history?users=critic,fan")["results"]
        self.assertEqual((items(critic), critic["untrained_items"]), ([], [{"item": "i1"}]))
        self.assertEqual((items(fan), fan["untrained_items"]), (["i2"], [{"item": "i1"}]))


if __name__ == "__main__":
    unittest.main()
