"""Side features in `Factorization`."""
import pickle
import tempfile
import unittest
from pathlib import Path

import numpy as np
import pandas as pd
import polars as pl
from concerto_mf import Factorization
from scipy import sparse

GROUPS, WARM, ITEMS = 6, 120, 150
DRAW = np.random.default_rng(3)
CLICKS = [(user, int(item)) for user in range(300)
          for item in DRAW.choice(np.arange(user % GROUPS, WARM, GROUPS), 8, replace=False)]
COLD = [(user, WARM + user % GROUPS + GROUPS * (user % 5)) for user in range(300)]
IDS = np.arange(ITEMS)
ONE_HOT = np.eye(GROUPS)[IDS % GROUPS]
TABLE = {"item": IDS, "genre": [f"g{k % GROUPS}" for k in IDS], "note": [f'Story {k}, "new"\nline' for k in IDS]}


def fit(features, **parameters):
    return Factorization("implicit", rank=8, **parameters).fit(CLICKS, item_features=features)


class FeaturesTest(unittest.TestCase):
    def check(self, model):
        part = model.evaluate(COLD, metrics="recall@5").parts["cold_items"]
        self.assertGreater(part["recall@5"], 0.99)
        self.assertLess(part.baselines["without_features"]["recall@5"], 0.3)

    def test_every_form_of_features(self):
        frame = pd.DataFrame(TABLE)
        with tempfile.TemporaryDirectory() as folder:
            frame.to_csv(Path(folder, "items.csv"))
            pl.DataFrame({"item": IDS, "vector": (ONE_HOT + 0.5).tolist()}).write_parquet(Path(folder, "items.parquet"))
            stocked = pd.DataFrame({"stock": IDS * 7 % 90, "genre": TABLE["genre"]})
            stocked[::-1].rename_axis("article").to_parquet(Path(folder, "range.parquet"))
            nested = [{"paths": np.array([["all", genre]]), "size": np.float64(1)} for genre in TABLE["genre"]]
            forms = {"pandas": frame, "index": frame.set_index("item"),
                     "shuffled": frame.sample(frac=1, random_state=1),
                     "series": frame["genre"], "polars": pl.DataFrame(TABLE), "dense": ONE_HOT,
                     "floats": pd.DataFrame(ONE_HOT), "sparse": sparse.csc_array(ONE_HOT),
                     "ids": (IDS[::-1], ONE_HOT[::-1]), "tags": {k: [f"g{k % GROUPS}", "any"] for k in IDS},
                     "dicts": {k: {"genre": f"g{k % GROUPS}", "price": None} for k in IDS},
                     "records": frame.to_dict("records"), "long": frame.melt("item", ["genre"]),
                     "unnamed index": stocked, "range": Path(folder, "range.parquet"),
                     "row numbers": frame.rename(columns={"item": "nr"})[::-1].reset_index(drop=True),
                     "nested": pd.DataFrame({"details": nested}), "csv": Path(folder, "items.csv"),
                     "parquet": Path(folder, "items.parquet")}
            for name, features in forms.items():
                with self.subTest(name):
                    self.check(fit(features))

    def test_add_gives_the_scores_of_fit_and_survives_a_pickle(self):
        frame = pd.DataFrame(TABLE)
        whole = fit(frame)
        model = pickle.loads(pickle.dumps(fit(frame[:WARM]))).add(item_features=frame[WARM:])
        for got, expected in zip(model.recommend(1, ITEMS), whole.recommend(1, ITEMS), strict=True):
            np.testing.assert_array_equal(np.sort(got), np.sort(expected))
        self.assertNotIn("data.item_features", model.settings_)

    def test_a_held_out_part_has_its_metrics_also_with_workers(self):
        for workers in (1, 2):
            model = fit(ONE_HOT, workers=workers, settings={"data.split.test": 0.2, "data.split.by": "new_items"})
            self.assertEqual(set(model.metrics_.parts["cold_items"].baselines), {"without_features", "content_only"})
            self.assertEqual(pickle.loads(pickle.dumps(model.metrics_)).parts, model.metrics_.parts)
            self.check(model)

    def test_cold_users_get_the_items_of_their_group(self):
        model = Factorization("implicit", rank=8).fit(CLICKS, user_features={k: f"c{k % GROUPS}" for k in range(301)})
        model.add(user_features={1000: "c4"})
        self.assertEqual([set(model.recommend(user)[0] % GROUPS) for user in (300, 1000)], [{0}, {4}])

    def test_tune_varies_the_settings_of_features(self):
        model = Factorization("implicit", rank=8).tune(CLICKS, item_features=ONE_HOT, epochs=30)
        self.assertGreater(len({trial["settings"]["model.feature_regularization"] for trial in model.trials_}), 1)
        self.check(model.fit(CLICKS, item_features=ONE_HOT))

    def test_errors_name_the_argument(self):
        for features, words in ((3, "item_features must be"), ((IDS[:3], ONE_HOT), "a distinct id"),
                                ({"a": "x", "b": "y"}, "^item_features: none of the ids"),
                                (dict.fromkeys([*range(WARM), "new"], "x"), "^item_features: .*integer")):
            with self.assertRaisesRegex(ValueError, words):
                fit(features)
        with self.assertRaisesRegex(ValueError, "^item_features: the matrix has 2 columns"):
            fit(ONE_HOT).add(item_features=([999], np.ones((1, 2))))


if __name__ == "__main__":
    unittest.main()
