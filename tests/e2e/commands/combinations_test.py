#!/usr/bin/env python3
"""Every cell of the table of what solvers support, and every kind of model with every caller of its solver."""
import json
import os
import struct
import subprocess
import sys
import unittest

from catalogs import group_of, write_catalog
from long_runs import IS_LONG, long_only, variants
from model_kinds import CLICKS, KINDS, write_dated_clicks
from program import PROGRAM, SECONDS, SOURCE, ProgramTest
from serving import Server
from spill_test import unsanitized

sys.path.insert(0, str(SOURCE / "scripts/lib"))
import solver_support

VALUES = {"model.regularization": 0.02, "model.regularization_exponent": 0.5, "model.unobserved_weight": 0.3,
          "model.alpha": 3, "model.confidence": "product", "model.init_stddev": 0.3, "model.nonnegative": "true",
          "model.feature_strength": 0.9, "model.temperature": 0.3, "model.balance": 0.9, "model.popularity": 0.1,
          "solver.kind": "subspace", "solver.inner": "cholesky", "solver.cg_steps": 1, "solver.cg_tolerance": 0.5,
          "solver.momentum": 0.3, "solver.accelerate": "true", "solver.slice": 2, "solver.learning_rate": 0.01,
          "solver.tolerance": 0.5,
          "solver.decay": 0.5, "solver.value_scale": 3, "solver.negatives": 32}
NEEDS = {"model.confidence": ["model.alpha=2"], "model.feature_strength": ["data.item_features=items.csv"],
         "solver.tolerance": ["solver.epochs=8"]}
JOBS = {"replicated": ["replication.layout=replicated"], "partitioned": ["replication.layout=partitioned"],
        "leased": ["replication.layout=partitioned", "replication.placement=leased", "evaluate.final_users=50"],
        "bounded": ["replication.level=bounded", "replication.max_lag=1"],
        "deadlines": ["replication.level=eventual", "emulation.pace=3", "emulation.slow_ranks=1",
                      "emulation.slow_factor=3"],
        "8 bits": ["replication.layout=replicated", "replication.precision=int8"],
        "auto with 8 bits": ["replication.control=auto", "replication.precision=int8"]}


class CombinationsTest(ProgramTest):
    def setUp(self):
        super().setUp()
        write_catalog(self.scratch)
        write_dated_clicks(self.scratch)
        self.write("run.toml", 'data.train = "ratings.csv"\nmodel.rank = 16\ncompute.threads = 1\n'
                               'compute.backend = "cpu"\n'
                               'output = {model = "m", report = "report.json", keep_seen = true}\n')

    def attempt(self, *settings, program=PROGRAM, **variables):
        is_job = any(one.startswith("replication.") for one in settings)
        launcher = [f"{PROGRAM}-launch", "--nproc-per-node", "2", "--max-restarts", "0", "--"] if is_job else []
        words = [word for one in settings for word in ("--set", one)]
        return subprocess.run([*launcher, program, "train", "run.toml", "--quiet", *words], cwd=self.scratch, text=True,
                              capture_output=True, timeout=SECONDS, check=False, env=os.environ | variables)

    def train(self, *settings):
        done = self.attempt(*settings)
        self.assertEqual(done.returncode, 0, done.stderr)
        return done.stderr

    def report(self):
        return json.loads((self.scratch / "report.json").read_text())

    def factors(self):
        return b"".join((self.scratch / f"m/{side}_factors.bin").read_bytes() for side in ("user", "item"))

    def lines(self, *arguments):
        return [line.split("\t") for line in self.run_well(*arguments).splitlines()]

    def assert_sound(self, kind, *whom):
        lists = self.lines("recommend", "m", *(whom or ("--users", "all")), "--top", 3)
        self.assertGreater(sum(group_of(user) == group_of(item) for user, item, _ in lists), 0.7 * len(lists))
        if "model.nonnegative=true" in kind:
            self.assertGreaterEqual(min(struct.iter_unpack("<f", self.factors()))[0], 0)
        return lists

    def test_every_cell_of_the_table(self):
        rows = solver_support.rows()
        self.assertEqual({row.key for row in rows if not row.value}, set(VALUES))
        for solver, selector in solver_support.solvers().items():
            plain = {}
            for key, value, support in rows:
                usual = (*([] if solver == "sgd" else CLICKS[1:]), f"{selector}={solver}", "solver.epochs=3",
                         *NEEDS.get(key, []))
                setting = f"{key}={value or VALUES[key]}"
                with self.subTest(solver=solver, setting=setting):
                    if support[solver] == "kNo":
                        done = self.attempt(*usual, setting)
                        self.assertEqual(done.returncode, 2, done.stderr)
                        self.assertIn("model.alpha" if key == "model.confidence" else key, done.stderr)
                        continue
                    said = self.train(*usual, setting)
                    has_bf16 = "bf16 gathers and products" in json.dumps(self.report())
                    is_used = support[solver] == "kYes" or (support[solver] == "kWithBf16" and has_bf16)
                    self.assertEqual(f"{key} has no effect" not in said, is_used)
                    if key in ("model.objective", selector) or key.startswith("replication."):
                        continue
                    changed = self.factors()
                    if usual not in plain:
                        self.train(*usual)
                        plain[usual] = self.factors()
                    self.assertEqual(changed != plain[usual], is_used)

    def test_every_kind_trains_and_refits_in_every_job(self):
        for number, (name, kind) in enumerate(KINDS.items()):
            refit = [*kind, "data.validation=0.1", "solver.refit=true"]
            self.train(*refit)
            alone = self.report()
            # In a short run, the kinds take turns among the jobs.
            for job, settings in JOBS.items() if IS_LONG else [list(JOBS.items())[number % len(JOBS)]]:
                if job in ("partitioned", "leased") and "solver.kind=subspace" in kind:
                    continue
                with self.subTest(kind=name, job=job):
                    self.train(*refit, *settings)
                    self.assert_sound(kind)
                    manifest = json.loads((self.scratch / "m/manifest.json").read_text())
                    self.assertEqual(manifest["trained"]["entries"],
                                     alone["data"]["train_entries"] + alone["data"]["validation_entries"])
                    # The loss includes the priors.
                    if name in ("ALS with features", "ratings with features"):
                        self.assertAlmostEqual(self.report()["final"]["loss"] / alone["final"]["loss"], 1, delta=0.02)

    @unittest.skipUnless(os.path.isfile(f"{PROGRAM}-emulated"), "this build has no program with the GPU emulator")
    @long_only
    def test_every_kind_stops_early_on_a_simulated_gpu_as_on_a_cpu(self):
        for name in ("ALS with time", "non-negative ALS with features", "iALS++ with features", "softmax with time",
                     "ratings with features", "non-negative SGD"):
            with self.subTest(name):
                settings = [*KINDS[name], "data.validation=0.1", "data.split.test=0.1", "solver.stop_after=2",
                            "model.rank=6", "solver.epochs=2"]
                self.train(*settings)
                on_cpu = self.report()["epochs"][-1]["loss"]
                done = self.attempt(*settings, "compute.backend=cuda", program=f"{PROGRAM}-emulated",
                                    SIMULATED_GPU=f"counts={self.scratch}")
                self.assertEqual(done.returncode, 0, done.stderr)
                self.assertEqual(json.loads((self.scratch / "0.json").read_text())["unchecked"], "")
                self.assertAlmostEqual(self.report()["epochs"][-1]["loss"] / on_cpu, 1, delta=0.05)
                self.assert_updates_on_a_simulated_gpu_as_on_a_cpu()

    def assert_updates_on_a_simulated_gpu_as_on_a_cpu(self):
        data = json.loads((self.scratch / "m/manifest.json").read_text())["config"]["data"]["train"]
        self.write("again.csv", "".join((self.scratch / data).read_text().splitlines(keepends=True)[:30]))
        scores = []
        for backend in ("cpu", "cuda"):
            done = subprocess.run([f"{PROGRAM}-emulated", "update", "m", "again.csv", "--out", backend,
                                   "--backend", backend], cwd=self.scratch, text=True, capture_output=True, check=False)
            self.assertEqual(done.returncode, 0, done.stderr)
            scores.append([float(line[2]) for line in self.lines("recommend", backend, "--users", "all", "--top", 1)])
        self.assertLess(max(abs(one - other) for one, other in zip(*scores, strict=True)), 0.05)

    def test_the_automatic_level_begins_with_the_iteration_of_one_process(self):
        self.train(*CLICKS, "solver.epochs=2")
        alone = self.report()["final"]["loss"]
        self.train(*CLICKS, "solver.epochs=2", "replication.control=auto", *JOBS["partitioned"])
        self.assertEqual(self.report()["replication"]["level"], "eventual")
        self.assertAlmostEqual(self.report()["final"]["loss"] / alone, 1, delta=1e-3)

    def test_synchronous_jobs_converge_in_the_epoch_of_one_process(self):
        weighted = [CLICKS[1], "model.alpha=2"]
        for kind in variants(CLICKS, long=[weighted, ["solver.inner=pcg"]]):
            self.train(*kind, "solver.tolerance=0.01")
            alone = self.report()
            self.assertTrue(alone["final"]["converged"])
            for other in ("replication.collective=factors", "replication.collective=grams", *JOBS["partitioned"],
                          "compute.backend=reference", "replication.control=manual"):
                with self.subTest(kind=kind, other=other):
                    self.train(*kind, "solver.tolerance=0.01", other)
                    self.assertEqual(len(self.report()["epochs"]), len(alone["epochs"]))
                    for ours, expected in zip(self.report()["epochs"], alone["epochs"], strict=True):
                        self.assertAlmostEqual(ours["loss"] / expected["loss"], 1, delta=1e-4)
        self.train(*JOBS["bounded"], "solver.inner=pcg", "solver.tolerance=0.01")
        self.assertTrue(self.report()["final"]["converged"])
        self.assert_sound([])

    def test_fold_in_explanations_updates_and_removal_agree(self):
        rows = [f"u{5004 + group},i{item},{2 + 2 * (item % 12 == group) + item % 2}"
                for group in range(12) for item in range(60)]
        for name, kind in KINDS.items():
            with self.subTest(name):
                are_clicks = kind[0] == CLICKS[0]
                self.write("new.csv", "\n".join(["user,item,rating",
                                                 *(row for row in rows if row[-1] > "3" or not are_clicks)]))
                self.train(*kind)
                user, item, score = self.assert_sound(kind, "--history", "new.csv")[0]
                said = self.call("explain", "m", "--user", user, "--item", item, "--history", "new.csv").stderr
                self.assertAlmostEqual(float(said.split("score ")[1].split()[0][:-1]), float(score), delta=2e-3)
                self.run_well("update", "m", "new.csv", "--out", "m")
                self.assert_sound(kind, "--users", ",".join(f"u{5004 + group}" for group in range(12)))
                before = self.lines("recommend", "m", "--users", user, "--top", 6)
                self.run_well("update", "m", "--remove-items", before[0][1], "--remove-users", "u0", "--out", "m")
                self.assertEqual(self.lines("recommend", "m", "--users", user, "--top", 5), before[1:])
                self.run_well("update", "m", "new.csv", "--out", "m")
                self.assert_sound(kind)

    def test_every_kind_serves_writes_and_learns_them_once(self):
        events = [{"user": user, "item": f"i{item}", "value": 5, "time": "2026-02-01"}
                  for user in ("u0", "u9005") for item in (5, 17, 29)]
        self.write("recent.csv", "\n".join(["user,item,rating,date",
                                            *(",".join(map(str, one.values())) for one in events)]))
        for number, (name, kind) in enumerate(KINDS.items()):
            with self.subTest(name):
                self.train(*kind)
                rules, store = ("--catalog", "items.csv", "--cap", "genre=3"), f"{number}.db"
                server = Server(self, "m", *rules, "--event-store", store)
                reasons = server.answer("/explain?user=u2&items=i14&top=3")["items"][0]["because"]
                for one, line in zip(reasons, self.lines("explain", "m", "--user=u2", "--item=i14", "--top=3"),
                                     strict=True):
                    self.assertAlmostEqual(one.get("adds", one.get("cosine")), float(line[1]), delta=1e-3)
                before = server.answer("/score?user=u0&items=i5")["items"][0]["score"]
                server.answer("/interactions", events)
                server.answer("/users/u1", method="DELETE")
                self.assertGreater(server.answer("/score?user=u0&items=i5")["items"][0]["score"], before)
                served = [one["item"] for result in server.answer("/recommend?users=u0,u9005")["results"]
                          for one in result["items"]]
                self.assertEqual(served, [line[1] for line in
                                          self.lines("recommend", "m", *rules, "--recent", "recent.csv")])
                if number % 2 == 0:
                    self.train(*kind, f"data.event_store={store}", *JOBS[list(JOBS)[number // 2 % 4]])
                self.run_well("update", "m", "--event-store", store, "--out", "m")
                history = server.answer("/history?user=u9005&strong")["items"]
                self.assertEqual(["recent" in one for one in history], [False] * 3)
                self.assertEqual(self.call("recommend", "m", "--users", "u1").returncode, 2)
                server.stop()

    def test_every_kind_follows_events_and_merges(self):
        events = [{"user": "guest", "item": f"i{item}", "value": 5, "time": "2026-02-01"} for item in (5, 17, 29)]
        for number, name in enumerate(variants("ALS with time", "ratings with features", long=list(KINDS))):
            with self.subTest(name):
                job = list(JOBS.values())[number % len(JOBS)] if number else []
                store, model = f"{number}.db", f"followed-{number}"
                settings = [word for one in (*KINDS[name], *job) for word in ("--set", one)]
                launcher = ("--retrain-with", f"{PROGRAM}-launch --nproc-per-node 2") if job else ()
                follow = ("train", "run.toml", *settings, "--event-store", store, "--out", model, *launcher,
                          "--set", 'output.publish_if=["entries >= 0.9 * previous"]', "--follow", "once")
                self.run_well(*follow)
                server, plain = Server(self, model, "--event-store", store), Server(self, model)
                server.answer("/interactions", events)
                self.run_well(*follow, "--retrain", "never")
                server.answer("/merge", {"visitor": "guest", "user": "member"})
                for retraining in ("never", "1d"):
                    self.run_well(*follow, "--retrain", retraining)
                    for one in (server, plain):
                        history = one.answer("/history?user=member&strong")["items"]
                        self.assertCountEqual([entry["item"] for entry in history], ["i5", "i17", "i29"])
                        self.assertEqual(one.ask("/history?user=guest&strong").status, 404)
                server.stop()
                plain.stop()

    def test_owners_finish_every_kind_as_one_process_does(self):
        def outcome():
            final = self.report()["final"]
            files = {path.name: hash(path.read_bytes()) for pattern in ("seen*", "*_ids*")
                     for path in self.scratch.glob(f"m/{pattern}")}
            return files, final["metrics"]

        for name in variants("ALS with time", long=["ALS", "ALS with features", "ratings with features"]):
            self.train(*KINDS[name], "data.split.test=0.2")
            files, metrics = outcome()
            for job in ("replicated", "partitioned"):
                with self.subTest(kind=name, job=job):
                    self.train(*KINDS[name], "data.split.test=0.2", *JOBS[job])
                    self.assertEqual(outcome()[0], files)
                    for metric, value in outcome()[1].items():
                        self.assertAlmostEqual(value, metrics[metric], delta=0.005)

    def test_an_untidy_export_is_read_alike_in_every_job(self):
        rows = [line.split(",") for line in (self.scratch / "ratings.csv").read_text().splitlines()[1:]]
        lines = [f"{k},{item} ,{user},24/03/{1 + k % 28:02}\n" for k, (user, item, *_) in enumerate(rows)]
        header = "item_id,ProductKey,CustomerKey,purchased_at\n"
        self.write("export.csv", header + "".join(lines[28:]) + "-1,i\x19,u1,24/03/01\n-2,i1,u1,0000-00-00\n")
        self.write("few.csv", header + "".join(lines[:28]))
        for job in variants([], JOBS["partitioned"], long=JOBS.values()):
            with self.subTest(job):
                self.train(CLICKS[1], "data.train=export.csv", "data.test=few.csv", "data.missing=skip",
                           "model.trend=7d", *job)
                self.assertEqual(self.report()["data"]["train_entries"], len({tuple(row[:2]) for row in rows[28:]}))
                self.assertGreater(self.report()["final"]["metrics"]["recall@20"], 0)
        self.run_well("update", "m", "few.csv", "--out", "m")  # So few lines do not show that item_id is no item.
        for item, status in ((rows[0][1], 0), ("3", 2)):
            self.assertEqual(self.call("similar", "m", "--items", item).returncode, status)

    def test_an_untidy_log_gives_the_same_lists_in_every_job(self):
        rows = [line.split(",") for line in (self.scratch / "dated.csv").read_text().split()[1:]]
        returned = rows[0][1]
        lines = [f"{user},{item},1,{date}" for user, item, date in rows]
        lines += [f"{user},{item},-1,{date}" for user, item, date in rows if item == returned]
        lines += [f"u3,i15,1,2026-01-{day:02}" for day in range(1, 26)] + ["bot,i7,1,2026-01-05"] * 3000
        lines += [f"u{k},i{k},1,2026-1{k % 3}-01" for k in range(20, 26)]
        lines += [f"u{9000 + k},i{(k + 12 * step) % 480},1,2026-01-30" for k in range(60) for step in range(5)]
        self.write("untidy.csv", "\n".join(["user,item,quantity,date", *lines]))
        shop = [CLICKS[1], "data.train=untidy.csv", "model.values=weight", "model.repeats=true", "model.trend=30d",
                "model.repeat_weight=1", "data.split.test=2026-01-29"]
        for loss in variants(["model.loss=squared"], long=[["model.loss=softmax", "solver.epochs=12"]]):
            self.train(*shop, *loss)
            alone, counts = self.report(), self.digests("m")["adjustment_counts.bin"]
            for job in variants(JOBS["partitioned"], JOBS["deadlines"], long=JOBS.values()):
                with self.subTest(loss=loss, job=job):
                    self.train(*shop, *loss, *job)
                    self.assertEqual(self.digests("m")["adjustment_counts.bin"], counts)
                    self.assertEqual(self.report()["data"]["capped_outliers"], 7)
                    self.assertEqual(self.lines("recommend", "m", "--users", "u3")[0][1], "i15")
                    self.assertNotIn(returned, {line[1] for line in self.lines("recommend", "m", "--users", "all")})
                    ours, expected = (one["final"]["parts"]["new_users"] for one in (self.report(), alone))
                    self.assertEqual(ours["evaluated"], expected["evaluated"])
                    self.assertAlmostEqual(ours["metrics"]["ndcg@20"], expected["metrics"]["ndcg@20"], delta=0.1)

    def test_prepared_data_gives_the_model_of_its_file(self):
        self.run_well("prepare", "ratings.csv", "--implicit", "--out", "prepared")
        self.write("more.csv", "user,item,rating\nu1,i9000,3\nu9000,i1,2\nu2,i479,4\n")
        for settings in (["model.alpha=2"], ["data.split.test=0.2"], ["data.validation=0.2"],
                         ["data.validation=more.csv", "solver.refit=true"]):
            with self.subTest(settings):
                self.train(CLICKS[1], *settings)
                expected = self.digests("m")
                self.train(CLICKS[1], *settings, "data.train=prepared")
                self.assertEqual(self.digests("m"), expected)
        self.train(CLICKS[1], "output.keep_seen=false")
        for history in ("prepared", "ratings.csv"):
            self.run_well("update", "m", "more.csv", "--history", history, "--out", f"from-{history}")
        self.assertEqual(self.digests("from-prepared"), self.digests("from-ratings.csv"))
        self.assertEqual(*(self.lines("recommend", "from-prepared", "--users", "u1,u2", "--include-seen",
                                      "--exclude", one) for one in ("prepared", "ratings.csv")))

    @unsanitized
    def test_doctor_predicts_the_memory_of_features(self):
        self.write("words.csv",
                   "item,feature,value\n" + "".join(f"i{k // 500},w{k % 100000},1\n" for k in range(200000)))
        with open(self.scratch / "run.toml", "a") as file:
            file.write('data.item_features = "words.csv"\n')
        words = ("run.toml", "--set", "model.rank=1024", "--set", "compute.memory_limit_bytes=600000000")
        said = (self.call("doctor", *words).stdout, self.call("train", *words).stderr)
        doctor, train = (float(text.split("needs about ")[1].split()[0]) for text in said)
        self.assertAlmostEqual(doctor / train, 1, delta=0.1)


if __name__ == "__main__":
    unittest.main()
