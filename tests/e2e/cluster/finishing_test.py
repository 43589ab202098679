"""The steps after training in a job whose workers hold only their own rows of both sides."""
import array
import random
import re
import signal
import unittest

from elastic_jobs import ElasticJobsTest
from launching import PROGRAM
from long_runs import long_only, variants
from spill_test import unsanitized

CONFIG = """
data = {train = "train.csv", split = {test = 0.1, by = "time"}}
model = {objective = "implicit", rank = 16}
solver = {epochs = 4, tolerance = 0}
compute = {backend = "cpu", threads = 1}
evaluate = {every = 0}
output = {model = "out/model", report = "report.json", keep_seen = true}
"""
TIMES = ("model.trend=7d", "model.recency=1")
FEATURES = ("data.item_features=items.csv", "data.user_features=users.csv")
SHOP = (*TIMES, *FEATURES)
RATINGS = ("model.objective=explicit", "solver.kind=als", 'evaluate.metrics=["rmse", "recall@20"]', *FEATURES)
PREVIOUS = 'output.publish_if=["recall@20 >= 0.1 * previous"]'
GROUPS = 8


def numbers_in(tree, path=""):
    """Returns the metrics, counts and baselines of a part of a report by their paths."""
    if isinstance(tree, (dict, list)):
        branches = tree.items() if isinstance(tree, dict) else enumerate(tree)
        return {name: value for key, branch in branches for name, value in numbers_in(branch, f"{path}/{key}").items()}
    return {path: tree} if isinstance(tree, (int, float)) and not re.search("seconds|bytes|per_second", path) else {}


class FinishingTest(ElasticJobsTest):
    def write_shop(self, users, items, lines):
        """Users buy within their group. The last twentieth of each side appears only in the test set."""
        (self.scratch / "run.toml").write_text(CONFIG)
        draw = random.Random(1)
        with (self.scratch / "train.csv").open("w") as log:
            log.write("user,item,rating,timestamp\n")
            for line in range(lines):
                known = 1.0 if line > 0.92 * lines else 0.95
                user = draw.randrange(int(known * users))
                item = int(draw.random() ** 2 * known * items / GROUPS) * GROUPS + user % GROUPS
                log.write(f"u{user},i{item},{1 + (item + draw.randrange(2)) % 5},{10**9 + line * 10**7 // lines}\n")
        for name, count in (("user", users - users // 40), ("item", items)):
            (self.scratch / f"{name}s.csv").write_text(
                f"{name},kind,size\n" + "".join(f"{name[0]}{k},k{k % GROUPS},s{k % 23}\n" for k in range(count)))

    def outcome(self, workers, *settings):
        """Returns the warnings, the numbers in the report, and the files of the model."""
        said = self.train(workers, *settings)
        if workers > 0:
            self.assertEqual(self.read_json("report.json")["replication"]["layout"], "partitioned")
        warnings = sorted(re.sub(r"[\d.]+", "N", line) for line in re.findall(r"warning: (.*)", said))
        return warnings, *self.results()

    def results(self):
        files = {path.name: path.read_bytes() for path in (self.scratch / "out/model").glob("*.bin")}
        return numbers_in(self.read_json("report.json")["final"]), files

    def expect_close_files(self, files, expected, tolerance):
        self.assertEqual({name: len(content) for name, content in files.items()},
                         {name: len(content) for name, content in expected.items()})
        for name, content in files.items():
            if name.endswith(("factors.bin", "biases.bin")) or name in ("adjustments.bin", "adjustment_users.bin"):
                # The factors of the items are at the end of the adjustments.
                size = len(files["item_factors.bin"]) if name == "adjustments.bin" else len(content)
                if size > len(content):
                    continue
                ones, others = (array.array("f", one[-size:]) for one in (content, expected[name]))
                distance = sum((a - b) ** 2 for a, b in zip(ones, others, strict=True)) / sum(a * a for a in ones)
                self.assertLess(distance ** 0.5, tolerance, name)
            elif name not in ("item_features.bin", "user_features.bin"):  # These have the maps.
                self.assertEqual(content, expected[name], name)

    def expect_same(self, *settings, tolerance=3e-3, before=lambda: None):
        before()
        warnings, numbers, files = self.outcome(0, *settings)
        before()
        found = self.outcome(3, *settings)
        self.assertEqual(found[0], warnings)
        self.assertEqual(found[1].keys(), numbers.keys())
        for name, value in numbers.items():
            self.assertAlmostEqual(found[1][name], value, delta=tolerance * max(1, abs(value)), msg=name)
        self.expect_close_files(found[2], files, tolerance)
        return warnings, numbers

    def test_a_job_gives_the_model_and_the_metrics_of_one_process(self):
        for shape in variants((1500, 1000), long=[(400, 3000)]):
            self.write_shop(*shape, 30_000)
            for settings in variants((), SHOP, long=[TIMES, RATINGS, ("model.loss=softmax", *SHOP),
                                                     (*FEATURES, "model.alpha=2", "data.events=1=0,*=1",
                                                      "data.columns.event=rating"),
                                                     ("model.repeats=true", "model.repeat_weight=1", *TIMES)]):
                with self.subTest(shape=shape, settings=settings):
                    _, numbers = self.expect_same(*settings)
                    parts = {name.split("/")[2] for name in numbers if name.startswith("/parts/")}
                    if settings == SHOP:
                        self.assertLessEqual({"warm", "cold_items", "cold_users"}, parts)

    def test_a_worker_may_own_no_rows(self):
        self.write_shop(60, 60, 1000)
        self.expect_same(*SHOP)

    def test_a_job_warns_of_vanishing_factors_and_of_a_collapse(self):
        self.write_shop(1500, 500, 20_000)
        self.assertIn("nearly zero", str(self.expect_warnings("model.regularization=1000")))
        for workers, status in ((0, 2), (3, 1)):  # No worker has enough items to tell alone.
            said = self.train(workers, "model.loss=softmax", "model.balance=10", "solver.epochs=15", status=status)
            self.assertIn("diverged into a collapse", said)

    def expect_warnings(self, *settings):
        warnings = self.outcome(0, *settings)[0]
        self.assertEqual(self.outcome(3, *settings)[0], warnings)
        return warnings

    def test_an_earlier_model_is_a_warm_start_and_is_compared(self):
        self.write_shop(1500, 1000, 30_000)
        _, numbers = self.expect_same(*SHOP, "model.warm_start=out/model", PREVIOUS,
                                      before=lambda: self.train(0, *SHOP, "model.seed=2"))
        self.assertIn("/previous/recall@20", "".join(numbers).replace("/metrics", ""))

    def lose_while_writing(self, workers, *options):
        script = self.with_faults({1: "kill 1 out/"}) + 'exec "$@"'
        return self.start_job(workers, *SHOP, options=("--max-restarts", 0, *options), script=script)

    def test_the_survivors_of_a_loss_finish_the_trained_factors_again(self):
        self.write_shop(1500, 1000, 30_000)
        _, numbers, files = self.outcome(3, *SHOP)
        self.assertIn("were lost after training", self.lose_while_writing(3, "--min-ranks", 2).await_end(0))
        found, written = self.results()
        self.assertAlmostEqual(found["/metrics/recall@20"], numbers["/metrics/recall@20"], delta=0.01)
        self.expect_close_files(written, files, 0.2)

    def test_a_sole_survivor_saves_an_adjusted_model(self):
        self.write_shop(1500, 1000, 30_000)
        self.train(0, *SHOP, "output.model=out/whole")
        self.lose_while_writing(2).await_end(2, 128 + signal.SIGKILL)
        whole, partial = ({path.name: path.read_bytes() for path in (self.scratch / "out" / name).glob("*_factors.bin")}
                          for name in ("whole", "model.partial"))
        self.expect_close_files(partial, whole, 0.3)

    @unsanitized
    @long_only
    def test_finishing_stays_within_the_predicted_memory(self):
        self.write_shop(125_000, 150_000, 700_000)
        settings = (*SHOP, "model.rank=128", "solver.epochs=1", "evaluate.final_users=200")
        for more in ((), ("model.warm_start=out/model", PREVIOUS)):
            self.train(8, *settings, *more)
            report = self.read_json("report.json")
            self.assertLess(report["final"]["peak_rss_bytes"], 1.1 * report["replication"]["predicted_peak_bytes"])
        self.call(PROGRAM, "inspect", "out/model")


if __name__ == "__main__":
    unittest.main()
