"""Side features in the commands of one process, and in the server."""
import json
import random
import re
import struct
import unittest

from catalogs import GROUPS, ITEMS, USERS, WARM, group_of, write_catalog
from program import ProgramTest
from serving import Server

IMPLICIT = ("train.csv", "--objective", "implicit", "--factors", 16)
FEATURES = ("--item-features", "items.csv", "--user-features", "users.csv")


class FeaturesTest(ProgramTest):
    def setUp(self):
        super().setUp()
        write_catalog(self.scratch)

    def train(self, *arguments, out="m"):
        self.run_well("train", *arguments, "--out", out, "--report", "report.json")
        return self.final()

    def final(self):
        return json.loads((self.scratch / "report.json").read_text())["final"]

    def lists(self, users, *more, model="m"):
        lines = self.run_well("recommend", model, "--users", users, *more).splitlines()
        return [line.split("\t")[1:] for line in lines]

    def error(self, *arguments):
        finished = self.call(*arguments)
        self.assertEqual(finished.returncode, 2, finished.stderr)
        return finished.stderr

    def test_cold_items_are_recommended_by_every_solver(self):
        for settings in ("solver.inner=cg", "solver.inner=cholesky", "solver.kind=subspace", "model.loss=softmax",
                         "model.nonnegative=true", "compute.backend=reference"):
            with self.subTest(settings):
                part = self.train(*IMPLICIT, *FEATURES, "--test", "cold.csv", "--set", settings, "--set",
                                  "evaluate.metrics=recall@10")["parts"]["cold_items"]
                self.assertEqual(part["interactions"], USERS)
                self.assertGreater(part["metrics"]["recall@10"], 0.9)
                self.assertGreater(part["content_only"]["recall@10"], 0.9)
                self.assertLess(part["without_features"]["recall@10"], 0.12)
                self.assertEqual({group_of(item) for item, _ in self.lists("u1203")}, {3})

    def test_conjugate_gradient_and_the_exact_solver_minimize_one_loss(self):
        for data in (IMPLICIT, ("ratings.csv", "--factors", 16)):
            losses = [self.train(*data, *FEATURES, "--epochs", 8, "--set", "solver.kind=als", "--set",
                                 "solver.cg_steps=20", "--set", f"solver.inner={inner}")["loss"]
                      for inner in ("cg", "cholesky")]
            self.assertAlmostEqual(losses[0] / losses[1], 1, delta=1e-3)
            curve = [epoch["loss"] for epoch in json.loads((self.scratch / "report.json").read_text())["epochs"]]
            self.assertEqual(curve, sorted(curve, reverse=True))

    def test_ratings_of_held_out_items_and_users_beat_the_biases(self):
        for solver in ("als", "sgd"):
            for by, name in (("new_items", "cold_items"), ("new_users", "cold_users")):
                parts = self.train("ratings.csv", *FEATURES, "--split", 0.1, "--split-by", by, "--set",
                                   f"solver.kind={solver}")["parts"]
                self.assertEqual(list(parts), [name])
                self.assertLess(parts[name]["metrics"]["rmse"], 0.75 * parts[name]["without_features"]["rmse"])

    def test_cold_items_change_no_other_score(self):
        header, *rows = (self.scratch / "items.csv").read_text().splitlines(keepends=True)
        self.write("old.csv", "".join([header, *rows[:WARM]]))
        self.write("new.csv", "".join([header, *rows[WARM:]]))
        self.write("warm.txt", "".join(f"i{item}\n" for item in range(WARM)))
        self.write("history.csv", "user,item\nnew,i5\nnew,i17\n")
        self.train(*IMPLICIT, "--item-features", "items.csv", out="all")
        self.train(*IMPLICIT, "--item-features", "old.csv")
        for model in ("m", "all"):
            self.run_well("update", model, "history.csv", "--history", "train.csv", "--out", model)
        scores = [dict(self.lists("new", "--top", ITEMS, model=model))["i29"] for model in ("m", "all")]
        self.assertAlmostEqual(float(scores[0]), float(scores[1]), places=4)
        for loss in ("squared", "softmax"):
            def answers(model):
                return (self.lists("u1,u2", "--items-file", "warm.txt", model=model),
                        self.run_well("recommend", model, "--history", "history.csv", "--items-file", "warm.txt"))
            self.train(*IMPLICIT, "--loss", loss, "--item-features", "items.csv", out="all")
            self.train(*IMPLICIT, "--loss", loss, "--item-features", "old.csv", "--threads", 1)
            (known, folded), (expected, folded_with_cold) = answers("m"), answers("all")
            self.assertEqual(known, expected)
            # With cold items, fold-in sums the Gram matrix in another order, so the last digit may differ.
            for line, other in zip(folded.splitlines(), folded_with_cold.splitlines(), strict=True):
                self.assertEqual(line.split()[:2], other.split()[:2])
                self.assertAlmostEqual(float(line.split()[2]), float(other.split()[2]), delta=2e-6)
            self.run_well("add", "m", "--item-features", "new.csv")
            self.assertEqual(answers("m"), answers("all"))
            self.assertEqual(self.lists("u1", "--top", ITEMS), self.lists("u1", "--top", ITEMS, model="all"))

    def test_repeated_additions_keep_the_share_of_new_items(self):
        header, *items = (self.scratch / "items.csv").read_text().splitlines()
        self.write("first.csv", "\n".join([header, *items[:WARM + GROUPS]]))
        self.train(*IMPLICIT, "--item-features", "first.csv", "--set", "model.cold_share=0.04")
        for start in range(WARM + GROUPS, ITEMS, GROUPS):
            self.write("new.csv", "\n".join([header, *items[start:start + GROUPS]]))
            self.run_well("add", "m", "--item-features", "new.csv")
        listed = [int(item[1:]) >= WARM for item, _ in self.lists("all", "--top", 20)]
        self.assertAlmostEqual(sum(listed) / len(listed), 0.04, delta=0.015)

    def test_calibration_brings_cold_items_into_the_lists(self):
        recalls = [self.train(*IMPLICIT, *FEATURES, "--test", "cold.csv", "--set", f"model.{setting}")
                   ["metrics"]["recall@20"] for setting in ("calibrate=false", "cold_share=0.3")]
        self.assertGreater(recalls[1], recalls[0] + 0.3)

    def test_add_writes_versions_and_keeps_the_seen_items(self):
        self.train(*IMPLICIT, *FEATURES, "--set", "output.tag=a", "--set", "output.keep_seen=true")
        seen = {line.split(",")[1] for line in (self.scratch / "train.csv").read_text().split() if line[:3] == "u1,"}
        self.write("new.csv", "genre,item,color\ng1,fresh,red\nunheard of,odd,blue\ng2,i1,red\n")
        self.write("guest.csv", "user,city\nguest,c1\n")
        finished = self.call("add", "m", "--item-features", "new.csv", "--user-features", "guest.csv", "--tag", "b")
        self.assertIn("added 2 items and recomputed 0; 1 items have interactions", finished.stderr)
        for user in ("u1", "guest"):
            self.assertIn("fresh", [item for item, _ in self.lists(user, "--top", 51)])
        self.assertFalse(seen & {item for item, _ in self.lists("u1", "--top", 50)})
        self.assertNotIn("fresh", self.run_well("recommend", "m@a", "--users", "u1", "--top", 1000))

    def test_a_cold_item_becomes_warm_with_five_interactions(self):
        self.train(*IMPLICIT, *FEATURES, "--set", "output.keep_seen=true")
        self.write("today.csv", "user,item\nu2,i482\nu0,unlisted\nu1259,i3\n" +
                   "".join(f"u{GROUPS * k},i588\n" for k in range(5)))
        before = dict(self.lists("u14", "--top", ITEMS))
        self.run_well("update", "m", "today.csv", "--out", "m")
        self.assertEqual(dict(self.lists("u14", "--top", ITEMS))["i482"], before["i482"])
        described = self.run_well("inspect", "m")
        self.assertRegex(described, rf"cold items +{ITEMS - WARM - 1}\n")
        self.assertRegex(described, r"cold users +59\n")
        self.run_well("explain", "m", "--user", "u1", "--item", "i493")

    def test_evaluate_reports_the_parts_of_training(self):
        self.write("test.csv", (self.scratch / "warm.csv").read_text() + (self.scratch / "cold.csv").read_text()[10:])
        trained = self.train(*IMPLICIT, *FEATURES, "--test", "test.csv")
        out = self.run_well("evaluate", "m", "--data", "test.csv", "--exclude", "train.csv", "--item-features",
                            "items.csv", "--report", "report.json")
        self.assertEqual(list(trained["parts"]), ["warm", "cold_items"])
        self.assertEqual(self.final()["parts"], trained["parts"])
        self.assertNotIn("do not help", out)
        self.assertIn("rank the cold items of the test set only against each other", out)

    def test_the_summary_says_if_features_do_not_help(self):
        draw = random.Random(1)
        self.write("noise.csv", "item,color\n" + "".join(f"i{item},c{draw.randrange(40)}\n" for item in range(ITEMS)))
        out = self.run_well("train", *IMPLICIT, "--item-features", "noise.csv", "--test", "cold.csv", "--out", "m")
        self.assertIn("the features do not help the cold items", out)

    def test_matrices_are_features(self):
        header = f"{{'descr': '<f4', 'fortran_order': False, 'shape': ({ITEMS}, {GROUPS}), }}".ljust(117) + "\n"
        values = [float(item % GROUPS == k) for item in range(ITEMS) for k in range(GROUPS)]
        (self.scratch / "vectors.npy").write_bytes(b"\x93NUMPY\1\0" + struct.pack("<H", len(header)) + header.encode() +
                                                   struct.pack(f"<{len(values)}f", *values))
        arguments = (*IMPLICIT, "--item-features", "vectors.npy", "--test", "cold.csv")
        self.assertIn("vectors.ids.txt", self.error("train", *arguments, "--out", "m"))
        self.write("vectors.ids.txt", "".join(f"i{item}\n" for item in range(ITEMS)))
        self.assertGreater(self.train(*arguments)["parts"]["cold_items"]["metrics"]["recall@20"], 0.99)

    def test_tune_searches_the_settings_of_features(self):
        out = self.run_well("tune", *IMPLICIT, *FEATURES, "--set", "data.validation=cold.csv", "--budget", "60 epochs")
        self.assertRegex(out, r"(?s)feature_regularization 0.667.*feature_strength 0.28.*the features help")
        self.run_well("train", "train.tuned.toml", "--out", "m")
        self.assertIn("item features", self.run_well("inspect", "m"))

    def test_the_server_takes_features_a_history_or_both(self):
        for loss in ("squared", "softmax"):
            self.train(*IMPLICIT, *FEATURES, "--loss", loss)
            server = Server(self, "m")

            def groups(server=server, **body):
                return {group_of(one["item"]) for one in server.answer("/recommend", body)["items"]}
            self.assertEqual(groups(features={"city": "C4", "age": 30, "value": 1}), {4})
            self.assertEqual(groups(history=["i5"]), {5})
            alone, both = (server.answer("/score", {"history": ["i5"], "items": ["i4", "i17", "i9"], **more})["items"]
                           for more in ({}, {"features": {"city": "c4"}}))
            self.assertGreater(both[0]["score"], alone[0]["score"] + 0.05)
            self.assertGreater(both[1]["score"], both[2]["score"] + 0.05)
            self.assertEqual(server.ask("/recommend", {"features": 3}).status, 422)
            server.stop()

    def test_mistakes_are_named(self):
        self.train(*IMPLICIT)
        self.assertNotIn("features.bin", " ".join(self.names()))
        self.assertIn("trained without item features", self.error("add", "m", "--item-features", "items.csv"))
        self.assertIn("nothing to add", self.error("add", "m"))
        train = ("train", *IMPLICIT, "--out", "m", "--item-features")
        self.assertIn("none of the ids", self.error(*train, "users.csv"))
        self.assertIn("data.item_features", self.error(*train, "absent.csv"))
        self.assertIn('"genre"', self.error(*train, "items.csv", "--set", "data.item_feature_roles=gnere=list"))
        self.assertIn("only cold", self.error(*train, "items.csv", "--set", "data.validation=cold.csv", "--set",
                                              "solver.stop_after=2"))

    def test_indices_without_interactions_are_cold(self):
        for name in ("train.csv", "items.csv"):
            self.write(name, re.sub(r"\b[ui](?=\d)", "", (self.scratch / name).read_text()))
        arguments = (*IMPLICIT, "--item-features", "items.csv", "--split", 0.04, "--split-by", "new_items")
        self.assertGreater(self.train(*arguments)["parts"]["cold_items"]["metrics"]["ndcg@20"], 0.4)
        self.assertIn("only cold", self.error("train", *arguments, "--out", "m", "--set", "data.validation=0.03",
                                              "--set", "solver.stop_after=2"))

    def test_add_reads_a_file_without_a_header_as_training_did(self):
        self.write("bare.csv", "".join(f"i{item},g{item % GROUPS},i{item // 9}\n" for item in range(WARM)))
        self.train(*IMPLICIT, "--item-features", "bare.csv")
        self.write("new.csv", "first,ga,i3\nsecond,gb,i4\n")
        self.assertIn("added 2 items", self.call("add", "m", "--item-features", "new.csv").stderr)

    def test_a_history_with_cold_users_leaves_their_factors(self):
        self.train(*IMPLICIT, *FEATURES)
        before = self.lists("u1203")
        self.write("all.csv", (self.scratch / "train.csv").read_text() + "u1203,i0\n")
        self.write("today.csv", "user,item\nu0,i1\n")
        self.run_well("update", "m", "today.csv", "--history", "all.csv", "--out", "m")
        self.assertEqual(self.lists("u1203")[0], before[0])

    def test_inspect_shows_every_column_and_add_reads_numbers_as_training_did(self):
        names = ";".join(f"extra{k}" for k in range(14))
        self.write("wide.csv", f"item;price;added;{names}\n" + "".join(
            f"i{k};{k * 9},5 kr;{k % 28 + 1}/{k % 12 + 1}/2024{f';v{k % 3}' * 14}\n" for k in range(WARM)))
        self.train(*IMPLICIT, "--item-features", "wide.csv")
        self.assertRegex(self.run_well("inspect", "m"),
                         r'(?s)"price" +number +0,5 kr.*"extra13" +category, 3 values +v0')
        self.write("new.csv", "item;price;added\nlocal;1.299 kr;02/11/2024\nplain;1299;2024-11-02\n")
        self.run_well("add", "m", "--item-features", "new.csv")
        scores = dict(self.lists("u1", "--top", ITEMS))
        self.assertEqual(scores["local"], scores["plain"])

    def test_features_that_do_not_fit_in_memory_are_refused_by_name(self):
        header = "{'descr': '<f4', 'fortran_order': False, 'shape': (100000, 768), }".ljust(117) + "\n"
        with (self.scratch / "vectors.npy").open("wb") as file:
            file.write(b"\x93NUMPY\1\0" + struct.pack("<H", len(header)) + header.encode())
            file.truncate(128 + 100000 * 768 * 4)
        finished = self.call("train", *IMPLICIT, "--item-features", "vectors.npy", "--out", "m", "--set",
                             "compute.memory_limit_bytes=1000000000")
        self.assertRegex(finished.stderr, "error: .*loading the features in .*vectors.npy")

    def test_a_damaged_map_is_detected(self):
        self.train(*IMPLICIT, *FEATURES)
        path = self.scratch / "m/item_features.bin"
        path.write_bytes(path.read_bytes()[:-1] + b"?")
        self.assertIn("item_features.bin", self.call("inspect", "m").stderr)


if __name__ == "__main__":
    unittest.main()
