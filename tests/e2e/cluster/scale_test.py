"""The rule of scale: if users and workers are doubled together, no worker of a partitioned job has more to do.

The kernel counts the bytes that each worker reads and writes, and its peak memory. A worker that handled the rows or
interactions of all users would need twice as much.
"""
import functools
import random
import shutil
import sys
import unittest

from launching import PROGRAM
from long_runs import long_only, variants
from serving import Server
from spill_test import unsanitized
from training_jobs import TrainingJobsTest

USERS_OF_WORKER, ITEMS_OF_USER = 8192, 30
ITEMS = 1024  # Workers read items in chunks of 64, and there must be enough of these to divide.
CONFIG = """
data = {train = "train.csv"}
model = {rank = 32, objective = "implicit"}
solver = {epochs = 1}
compute = {backend = "cpu", threads = 1}
replication.layout = "partitioned"
cluster = {collectives = "channel", dead_after_ms = 60000}
output = {model = "out/model", report = "report.json", keep_seen = true}
"""
COUNTER = """
import json, os, sys
os.environ.update(MALLOC_ARENA_MAX="1", MALLOC_MMAP_THRESHOLD_="65536")  # Freed memory then does not count.
_, status, usage = os.wait4(os.spawnv(os.P_NOWAIT, sys.argv[1], sys.argv[1:]), 0)
moved = dict(line.split(": ") for line in open("/proc/self/io"))
with open("counts." + os.environ["CONCERTO_RANK"], "w") as file:
    json.dump({"read": int(moved["rchar"]), "written": int(moved["wchar"]), "memory": 1024 * usage.ru_maxrss}, file)
sys.exit(os.waitstatus_to_exitcode(status))
"""
SHOP = ["model.trend=7d", "model.recency=1", "data.item_features=items.csv"]
FILES = ["data.test=test.csv", "data.validation=validation.csv"]
RATINGS = ["model.objective=explicit", "data.split.test=0.1"]


@functools.cache
def log_of(users, each):
    draw = random.Random(each)
    histories = ["".join(f"@,i{item},{draw.randint(1, 5)},{10**9 + draw.randrange(10**7)}\n"
                         for item in draw.sample(range(kind % 4, ITEMS, 4), each)) for kind in range(500)]
    return "user,item,rating,timestamp\n" + "".join(histories[user % 500].replace("@", f"customer-{user:06}")
                                                    for user in range(users))


class ScaleTest(TrainingJobsTest):
    def setUp(self):
        super().setUp()
        (self.scratch / "run.toml").write_text(CONFIG)
        (self.scratch / "counter.py").write_text(COUNTER)
        (self.scratch / "items.csv").write_text("item,kind\n" + "".join(f"i{k},k{k % 7}\n" for k in range(ITEMS + 9)))
        self.call(PROGRAM, "key", "new", "key")

    def largest_counts(self, workers, settings, before):
        for name, each in (("train", ITEMS_OF_USER), ("test", 4), ("validation", 5)):
            (self.scratch / f"{name}.csv").write_text(log_of(workers * USERS_OF_WORKER, each))
        shutil.rmtree(self.scratch / "out/model", ignore_errors=True)
        before()
        self.train(workers, *settings, script=f'exec {sys.executable} -S counter.py "$@"')
        counts = [self.read_json(f"counts.{rank}") for rank in range(workers)]
        # In each preparation, the first worker joins the row lengths for its machine, and one worker joins the ids.
        # One also writes the ids of the model.
        preparations = 2 if "solver.refit=true" in settings else 1
        counts[0]["written"] -= preparations * 8 * workers * USERS_OF_WORKER
        ids = (self.scratch / "out/model/user_ids.bin").stat().st_size
        for _ in range(preparations + 1):
            max(counts, key=lambda one: one["written"])["written"] -= ids
        return {name: max(one[name] for one in counts) for name in counts[0]}

    def expect_no_growth(self, *settings, before=lambda: None):
        few, many = (self.largest_counts(workers, settings, before) for workers in (4, 8))
        for name in ("read", "written"):
            self.assertLess(many[name], 1.2 * few[name], name)
        # Most of the memory is the program's own, so this limit is less than one timestamp for each added interaction.
        self.assertLess(many["memory"] - few["memory"], 7 * 4 * USERS_OF_WORKER * ITEMS_OF_USER)

    @unsanitized
    def test_settings(self):
        for settings in variants(
                [*SHOP, *FILES, "model.alpha=2"],
                long=[[], [*SHOP, "security.at_rest_key=key", "data.split.test=0.1", "data.split.by=time"],
                      ["data.split.test=0.1", "data.split.by=last", "data.min_count=5", "data.min_value=2"],
                      ["model.half_life=30d", "model.values=weight", "model.repeats=true"],
                      ["model.repeats=true", "model.repeat_weight=1", "data.split.test=7d"],
                      ["data.columns.event=rating", "data.events=1=1:show,2=0,*=2", *FILES],
                      ["model.loss=softmax", "solver.negatives=32", *SHOP],
                      ["data.validation=0.1", "solver.stop_after=1", "solver.refit=true"],
                      [*FILES, "solver.refit=true"],
                      ["output.checkpoints=snapshots"], ["replication.placement=leased"], ["replication.control=auto"],
                      ["model.auto=true", "data.item_features=items.csv", "compute.memory_limit_bytes=100000000"],
                      [*RATINGS, "solver.kind=als"], [*RATINGS, "solver.kind=sgd"],
                      [*RATINGS, "solver.kind=sgd", "replication.level=bounded"]]):
            with self.subTest(settings):
                self.expect_no_growth(*settings)

    @unsanitized
    @long_only
    def test_prepared_data(self):
        prepare = functools.partial(self.call, PROGRAM, "prepare", "train.csv", "--implicit", "--keep-times", "--split",
                                    0.1, "--out", "prepared")
        for settings in ([*SHOP, "model.alpha=2", "model.rank=96"], ["data.validation=0.1"]):
            with self.subTest(settings):
                self.expect_no_growth("data.train=prepared", *settings, before=prepare)
        # The counters miss mapped files, but an encrypted file cannot be mapped.
        self.expect_no_growth("data.train=prepared", "data.validation=0.1", "security.at_rest_key=key",
                              before=functools.partial(prepare, "--at-rest-key", "key"))

    @unsanitized
    @long_only
    def test_a_previous_model(self):
        for setting in ("model.warm_start=out/model", 'output.publish_if=["recall@20 >= 0.1 * previous"]'):
            with self.subTest(setting):
                self.expect_no_growth("data.test=test.csv", "solver.epochs=3", setting,
                                      before=lambda: self.train(0, "replication.layout=auto"))

    @unsanitized
    @long_only
    def test_user_features(self):
        """Each worker holds the features of all users, so both jobs get the same file. Nothing else may grow."""
        (self.scratch / "users.csv").write_text(
            "user,region\n" + "".join(f"customer-{k:06},r{k % 11}\n" for k in range(4 * USERS_OF_WORKER)))
        for strength in (0, 0.5):
            with self.subTest(strength):
                self.expect_no_growth("data.user_features=users.csv", f"model.feature_strength={strength}", *FILES)

    @unsanitized
    @long_only
    def test_an_event_store(self):
        self.call(PROGRAM, "train", "data", "--objective", "implicit", "--out", "served")
        server = Server(self, "served", "--event-store", "events.db")
        server.answer("/interactions", [{"user": "visitor", "item": "1"}])
        server.stop()
        self.expect_no_growth("data.event_store=events.db", *SHOP)


if __name__ == "__main__":
    unittest.main()
