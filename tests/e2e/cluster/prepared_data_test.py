"""Training on prepared data gives the model, the metrics and the warnings of training on its text."""
import json
import random
import re
import unittest

from launching import PROGRAM
from long_runs import variants
from training_jobs import TrainingJobsTest

CONFIG = """
model = {rank = 4}
solver = {epochs = 2}
compute = {backend = "cpu", threads = 1, deterministic = true}
output = {model = "out/model", report = "report.json", keep_seen = true}
"""
IMPLICIT = "--objective implicit"
EVENTS = "--events 0=0,1=1,2=1,*=5"
CATALOG = "--item-features items.csv"
WEIGHTED = "--set model.values=weight"


def log(count, seed):
    """Has repeated pairs, rare users and items, and values of 0."""
    draw = random.Random(seed)
    return "user,item,rating,timestamp\n" + "".join(
        f"u{int(draw.expovariate(25 / count))},i{int(draw.expovariate(1 / 25))},{draw.randrange(6)},"
        f"{draw.randrange(10**9, 10**9 + 10**7)}\n" for _ in range(count))


class PreparedDataTest(TrainingJobsTest):
    maxDiff = None

    def setUp(self):
        super().setUp()
        catalog = "item,kind\n" + "".join(f"i{k},k{k % 7}\n" for k in range(300))
        for name, text in {"run.toml": CONFIG, "log.csv": log(3000, 1) + "u1,i1,9999,1000000000\n",
                           "test.csv": log(3000, 2), "items.csv": catalog}.items():
            (self.scratch / name).write_text(text)

    def prepare(self, options):
        return self.call(PROGRAM, "prepare", "log.csv", "--threads", 1, "--out", "p", *options.split())

    def run_on(self, data, options, workers=0, status=0):
        command = [PROGRAM, "train", "run.toml", "--set", f"data.train={data}", *options.split()]
        if workers == 0:
            return self.call(*command, status=status).stderr
        return self.await_end(self.start("--nproc-per-node", workers, "--", *command), status)

    def outcome(self, *arguments):
        said = self.run_on(*arguments)
        report = json.loads((self.scratch / "report.json").read_text(), parse_float=lambda text: round(float(text), 6))
        files = {path.name: hash(path.read_bytes()) for path in (self.scratch / "out/model").glob("*.bin")}
        final = {name: report["final"].get(name) for name in ("metrics", "popularity", "recent_popularity", "parts")}
        warnings = sorted(re.sub(r"\b(\w+\.csv|p)\b", "FILE", line) for line in re.findall("warning: (.*)", said))
        return {**files, **report["data"], **final, "warnings": warnings}, said

    def expect_same(self, both, at_prepare, at_train, is_built_again, extra="--keep-times", workers=0):
        with self.subTest(both=both, at_prepare=at_prepare, at_train=at_train, extra=extra):
            keys = re.sub(r"--(duplicates|outliers|min-count) ", r"--set data.\1=", at_prepare).replace("n-c", "n_c")
            expected, _ = self.outcome("log.csv", f"{both} {keys} {at_train}")
            self.prepare(f"{both} {at_prepare} {extra}")
            found, said = self.outcome("p", f"{both} {at_train}", workers)
            if is_built_again and "--test" in at_prepare and expected["parts"]:
                expected["parts"].pop("new_users", None)  # The directory does not store the times of a test file.
            self.assertEqual(found, expected)
            self.assertEqual("built again" in said, is_built_again, said)

    def test_the_stored_matrices_serve_runs_with_their_settings(self):
        for case in ((EVENTS, "--columns event=rating", ""), (IMPLICIT, "--split 14d", "--set model.trend=7d"),
                     (IMPLICIT, "--min-count 5 --min-value 2 --split 0.2 --split-by new_items", CATALOG),
                     (IMPLICIT, "--test test.csv", CATALOG), (IMPLICIT, "", "--set model.recency=1"),
                     (f"{IMPLICIT} --repeats --split 14d", "--min-value 1", ""),
                     (f"{IMPLICIT} --auto", "--split 0.2", ""), (IMPLICIT, "", f"{WEIGHTED} --validation test.csv"),
                     (IMPLICIT, "--duplicates last_line", "--set model.trend=7d"),
                     ("", "--test test.csv", ""), ("", "--duplicates last_line", ""), ("", "--duplicates sum", "")):
            self.expect_same(*case, is_built_again=False)

    def test_other_runs_build_their_own(self):
        for case in ((EVENTS, "--columns event=rating", "--split 14d"), (IMPLICIT, "--split 14d", "--repeats"),
                     (IMPLICIT, "--min-value 1", f"{WEIGHTED} --set model.half_life=9d"),
                     (IMPLICIT, "--test test.csv", f"--validation 0.3 {CATALOG}"),
                     (IMPLICIT, "", "--set data.min_count=5 --min-value 2"), ("", "--split 0.2", IMPLICIT),
                     ("", "--min-count 3", "--validation test.csv --refit"),
                     ("", "", "--set data.outliers=keep --solver als")):
            self.expect_same(*case, is_built_again=True)
        self.expect_same("", "--split 0.2 --split-by last", "--validation 0.1", True, extra="")

    def test_every_rule_for_duplicates_is_obeyed(self):
        for extra in ("--keep-times --duplicates keep", "--keep-times --duplicates last_line"):
            for rule in ("sum", "last", "keep"):
                self.expect_same("", "", f"--set data.duplicates={rule}", True, extra)
            self.assertIn("more than once", self.run_on("p", "--set data.duplicates=error", status=2))

    def test_only_runs_that_need_a_field_skip_the_lines_without_it(self):
        (self.scratch / "log.csv").write_text(log(3000, 1) + "undated,i1,3,\nunrated,i1,,1000000000\n")
        trend = "--set model.trend=7d"
        self.expect_same(IMPLICIT, "--missing skip", CATALOG, False)
        self.expect_same(IMPLICIT, "--missing skip", trend, True)
        for options in (WEIGHTED, "--min-value 1"):
            self.expect_same(IMPLICIT, "--missing skip", options, True)
        self.prepare(f"{IMPLICIT} --keep-times")
        self.assertIn("--missing skip", self.run_on("p", f"{IMPLICIT} {trend}", status=2))

    def test_jobs(self):
        (self.scratch / "log.csv").write_text(log(60_000, 1))  # Workers share only data of a megabyte or more.
        for case in variants((EVENTS, "--columns event=rating --split 14d", "", False),
                             (IMPLICIT, "--min-count 3", "--split 14d", True),
                             long=[(IMPLICIT, "--test test.csv", CATALOG, False), (IMPLICIT, "", "--auto", False)]):
            self.expect_same(*case, workers=2)

    def test_times_are_kept_but_ignored_values_are_not(self):
        self.prepare(f"{IMPLICIT} --values ignore")
        self.assertIn("the latest training interaction is from", self.run_on("p", f"{IMPLICIT} {CATALOG}"))
        self.assertIn("data.min_value", self.run_on("p", f"{IMPLICIT} --min-value 2", status=2))

    def test_damaged_files_are_found(self):
        self.prepare(f"{IMPLICIT} --keep-times --split 0.2 --split-by new_items")
        for name, options in {"record": "", "left_out.lines": "", "test.names": CATALOG, "by_user.merged": "--auto",
                              "source.lines": "--validation 0.1"}.items():
            file = self.scratch / "p" / name
            content = file.read_bytes()
            file.write_bytes(content[:-1] + bytes([content[-1] ^ 1]))
            self.assertIn(f"{name}: file is corrupt", self.run_on("p", f"{IMPLICIT} {options}", status=2))
            file.write_bytes(content)

    def test_clean_lines_are_not_stored_twice(self):
        self.assertFalse((self.scratch / "data/source.lines").exists())

    def test_clicks_need_no_objective(self):
        (self.scratch / "log.csv").write_text(re.sub(r",(rating|\d),", ",", log(3000, 1)))
        self.expect_same("", "--split 0.2", "", False, extra="")
        self.assertIn("without values", self.run_on("p", "--objective explicit", status=2))
        self.assertIn("its number of lines", self.run_on("p", f"{IMPLICIT} {WEIGHTED}"))
        (self.scratch / "key").write_text("ab" * 32)
        (self.scratch / "key").chmod(0o600)
        self.prepare("--at-rest-key key")
        self.assertIn("trained as implicit feedback", self.run_on("p", "--at-rest-key key --out encrypted"))

    def test_matrices_without_outliers_are_reused_for_other_rules(self):
        (self.scratch / "log.csv").write_text(log(3000, 1))
        self.expect_same("", "", "--set data.outliers=keep --solver als", is_built_again=False)

    def test_the_key_of_the_option_cannot_be_overridden(self):
        (self.scratch / "key").write_text("ab" * 32)
        (self.scratch / "key").chmod(0o600)
        self.run_on("log.csv", "--at-rest-key key --set security.at_rest_key=")
        self.assertIn("encrypted", self.call(PROGRAM, "inspect", "out/model", status=2).stderr)

    def test_a_named_objective_stands(self):
        (self.scratch / "log.csv").write_text(log(3000, 1).replace("rating", "value"))
        self.prepare("--objective explicit --duplicates sum")
        self.assertNotIn("trained as implicit feedback", self.run_on("p", "--auto"))

    def test_stored_settings_leave_room_for_other_files(self):
        (self.scratch / "pairs.csv").write_text("user,item\nu1,i1\nnew,i2\n")
        self.prepare(f"{IMPLICIT} --min-value 3 --split 14d")
        self.run_on("p", f"{IMPLICIT} --validation pairs.csv --refit")
        self.assertIn("new", self.call(PROGRAM, "recommend", "out/model", "--users", "new").stdout)
        (self.scratch / "log.csv").write_text(re.sub(r"(u\d+),(i\d+)", r"\2,\1", log(3000, 1).partition("\n")[2]))
        self.prepare("--columns user=2,item=1,value=3")
        self.assertIn("user = user", self.run_on("p", "--test test.csv"))

    def test_optional_settings_yield_to_the_memory_limit(self):
        positive = log(3000, 1).replace(",0,", ",1,")  # No run may count a zero, whatever the limit.
        (self.scratch / "log.csv").write_text(positive + positive.partition("\n")[2] * 500)
        limited = f"{IMPLICIT} --set compute.memory_limit_bytes={96 << 20}"
        self.prepare("--split 0.1")
        self.assertIn("for data.duplicates, so it is used as it was prepared", self.run_on("p", limited))
        self.prepare(f"{IMPLICIT} --split 0.1 --split-by last")
        self.assertIn("the latest training interaction is from", self.run_on("p", f"{limited} --auto"))
        self.prepare(f"{IMPLICIT} --split 0.1 --split-by last --keep-times")
        self.assertIn("for model.repeats, so it is used as it was prepared", self.run_on("p", f"{limited} --repeats"))

    def test_dropped_lines_count_as_seen_beside_a_model(self):
        (self.scratch / "new.csv").write_text("user,item,rating\nnew,i1,5\nnew,i2,5\nnew,i3,0\nnew,i4,0\nu1,i5,0\n")
        for options in (f"{EVENTS} --columns event=rating", f"{IMPLICIT} --min-value 1"):
            self.run_on("log.csv", options)
            self.call(PROGRAM, "prepare", "new.csv", "--out", "p", *options.split())

            def lists(data):
                self.call(PROGRAM, "update", "out/model", data, "--out", "updated")
                return [self.call(PROGRAM, "recommend", *words, "--top", 1000).stdout for words in (
                    ("updated", "--users", "new"), ("out/model", "--history", data),
                    ("out/model", "--users", "u1", "--include-seen", "--exclude", data))]

            with self.subTest(options):
                self.assertEqual(lists("p"), lists("new.csv"))
                self.assertNotRegex(lists("p")[0], r"\bi3\b")

    def test_a_stored_test_set_is_not_used_under_other_rules(self):
        (self.scratch / "log.csv").write_text("user,item,rating\n" + "".join(
            f"u{k // 5},i{k % 7},{k % 3 + 1}\n" for k in range(500)))
        self.prepare(f"{IMPLICIT} --test test.csv")
        self.assertIn("--duplicates last", self.run_on("p", "--objective explicit", status=2))
        self.run_on("log.csv", "")
        evaluate = (PROGRAM, "evaluate", "out/model", "--data", "p")
        self.assertIn("--duplicates last", self.call(*evaluate, status=2).stderr)
        self.prepare("--test test.csv")
        self.assertIn("keeps the limits", self.call(*evaluate, "--min-value", 4).stderr)

    def test_a_stored_test_set_has_the_users_to_fold_in(self):
        self.run_on("log.csv", IMPLICIT)
        for name, items in (("history.csv", (1, 2, 3)), ("test.csv", (0, 4))):
            (self.scratch / name).write_text("user,item\n" + "".join(f"new,i{item}\n" for item in items))
        self.prepare(f"{IMPLICIT} --test test.csv")
        stored, read = (self.call(PROGRAM, "evaluate", "out/model", "--data", data, "--history", "history.csv").stdout
                        for data in ("p", "test.csv"))
        self.assertEqual(stored, read)

    def test_stored_choices_that_contradict_the_run_cause_warnings(self):
        self.prepare(f"{IMPLICIT} --keep-times --split 0.2")
        self.assertIn("trained as implicit feedback", self.run_on("p", ""))
        self.assertIn("prepare it again with --auto", self.run_on("p", f"{IMPLICIT} --auto"))

    def test_the_key_is_read_once(self):
        (self.scratch / "key.sh").write_text(f"echo read >>calls; echo {'ab' * 32}")
        self.prepare("")
        for command in (["train", "--out", "encrypted"], ["tune", "--budget", "1 epochs"]):
            (self.scratch / "calls").write_text("")
            self.call(PROGRAM, *command, "p", "--set", "security.at_rest_key=command:sh key.sh")
            self.assertEqual((self.scratch / "calls").read_text(), "read\n")

    def test_tune_leaves_the_stored_settings_to_the_directory(self):
        self.prepare("--split 0.1 --min-value 1")
        self.call(PROGRAM, "tune", "p", "--budget", "1 epochs", "--out", "tuned.toml")
        self.prepare("--split 0.2")
        self.assertNotIn("built again", self.call(PROGRAM, "train", "tuned.toml").stderr)

    def test_other_files_need_not_have_the_stored_format_or_encoding(self):
        (self.scratch / "test.csv").write_text("user,item,rating\nZo\xeb,i1,3\n", encoding="utf-8")
        for options, text in (("--encoding latin1", "user,item,rating\nZo\xeb,i2,4\nu1,i1,2\n"),
                              ("--input-format json_lines", '{"user": "Zo\\u00eb", "item": "i2", "rating": 4}\n'
                                                            '{"user": "u1", "item": "i1", "rating": 2}\n')):
            (self.scratch / "log.csv").write_text(text, encoding="latin-1")
            self.prepare(options)
            self.assertIn("1 of 1 interactions have", self.run_on("p", "--test test.csv"))

    def test_a_matrix_with_labels_is_built_again(self):
        cells = "".join(f"{user} {item} {user * item % 5 + 1}\n" for user in range(1, 21) for item in range(1, 11))
        (self.scratch / "log.csv").write_text("%%MatrixMarket matrix coordinate real general\n20 10 200\n" + cells)
        self.prepare("--ids labels")
        self.assertIn("20 users, 10 items", self.run_on("p", "--validation 0.2"))


if __name__ == "__main__":
    unittest.main()
