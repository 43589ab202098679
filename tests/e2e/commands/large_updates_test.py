#!/usr/bin/env python3
"""An update of a large model holds few of its users, and gives the model that it would give with all of them."""
import os
import unittest

from program import ProgramTest
from spill_test import unsanitized

START = 1_700_000_000
TIMES = ("--objective", "implicit", "--set", "model.trend=7d", "--set", "model.recency=0.5")


class LargeUpdateTest(ProgramTest):
    def train(self, users: int, *words: object, prefix: str = "") -> None:
        """Every user has the item 0."""
        with open(self.scratch / "train.csv", "w") as file:
            file.write("user,item,rating,time\n")
            file.writelines(f"{prefix}{user},{item},{1 + (user + item) % 5},{START + user + item}\n"
                            for user in range(users) for item in (0, 1 + user % 499))
        self.run_well("train", "train.csv", "--epochs", 1, "--threads", 2, *words, "--out", "m")

    def write_update(self, *pairs: str) -> None:
        self.write("new.csv", "user,item,rating,time\n" + "".join(f"{pair},5,{START + 600_000}\n" for pair in pairs))

    def peak_and_size(self, *words: str) -> tuple[int, int]:
        size = sum(file.stat().st_size for file in (self.scratch / "m").iterdir())
        process = self.start("update", "m", *words, "--threads", 2, "--out", "m")
        _, status, usage = os.wait4(process.pid, 0)
        self.assertEqual(status, 0, process.stderr.read())
        return 1024 * usage.ru_maxrss, size

    @unsanitized
    def test_memory_grows_by_less_than_half_as_much_as_the_model(self) -> None:
        self.run_well("key", "new", "key")
        self.write_update("u7,0", "u7,3", "new,0", "new,500")
        key = ("--at-rest-key", "key")
        for training, updating in ((TIMES + key, ("new.csv", *key)), ((), ("new.csv", "--remove-users", "u9"))):
            with self.subTest(training):
                found = []
                for users in (140_000, 560_000):
                    self.train(users, *training, prefix="u")
                    found.append(self.peak_and_size(*updating))
                    (self.scratch / "m").rename(self.scratch / f"m{len(training)}-{users}")
                (small_peak, small), (large_peak, large) = found
                self.assertLess(large_peak - small_peak, 0.5 * (large - small), found)

    def test_held_and_summed_users_give_the_same_scores(self) -> None:
        """An id of 199,999 appends empty rows, which take the users beyond the size up to which all are held."""
        self.write("users.csv", "user,region\n" + "".join(f"{user},r{user % 7}\n" for user in range(100_010)))
        implicit = (*TIMES, "--set", "model.alpha=1", "--user-features", "users.csv")
        for training in (implicit, ("--solver", "sgd"), ("--solver", "als")):
            with self.subTest(training):
                self.train(100_000, *training)
                scores = []
                for new in (100_010, 199_999):
                    self.write_update("7,0", "7,3", "100005,3", f"{new},0", f"{new},3")
                    self.run_well("update", "m", "new.csv", "--out", "updated")
                    lines = self.run_well("recommend", "updated", "--users", f"7,8,100005,{new}", "--include-seen",
                                          "--top", 500).splitlines()
                    scores.append({(k // 500, line.split()[1]): float(line.split()[2]) for k, line in enumerate(lines)})
                self.assertEqual(len(scores[0]), 2000)
                self.assertLess(max(abs(scores[1][pair] - score) for pair, score in scores[0].items()), 1e-3)


if __name__ == "__main__":
    unittest.main()
