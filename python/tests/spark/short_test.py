"""The cases of training that every run of the tests includes."""
import math

import pytest
from concerto_mf.spark import recommend
from pyspark.ml.recommendation import ALSModel
from spark_samples import awkward_ratings, best_of, factors_of, frame_of, lists_of, pairs_of, ratings, small_als


def test_fit_returns_sparks_model_and_lists_leave_out_seen_items(spark):
    rows = ratings()
    frame, als = frame_of(spark, rows), small_als()
    model = als.fit(frame)
    assert (type(model), model.uid, model.rank) == (ALSModel, als.uid, 3)
    parent = model.copy()._java_obj.parent()
    assert (parent.getRank(), parent.getMaxIter(), parent.getRegParam(), parent.getSeed()) == (3, 8, 0.01, 1)
    users, items = factors_of(model.userFactors), factors_of(model.itemFactors)
    assert max(abs(users[user] @ items[item] - rating) for user, item, rating in rows.itertuples(index=False)) < 0.2
    assert lists_of(recommend(model, 4, exclude=frame)) == best_of(users, items, 4, pairs_of(rows))


@pytest.fixture(scope="module")
def model_of_two_workers(spark):
    return small_als(numWorkers=2).fit(frame_of(spark, awkward_ratings()))


def test_two_workers_need_no_staging_path(model_of_two_workers):
    users, items = factors_of(model_of_two_workers.userFactors), factors_of(model_of_two_workers.itemFactors)
    assert max(abs(users[user] @ items[item] - rating)
               for user, item, rating in awkward_ratings().itertuples(index=False)) < 0.2


@pytest.mark.parametrize("is_ansi", [False, True])
@pytest.mark.parametrize("items", ["1d, 1.5d, 1e30d, double('nan')", "'1', '1.5', '18446744073709551617', 'x'"])
def test_ids_that_cannot_be_cast_are_unknown(spark, configure, model_of_two_workers, is_ansi, items):
    configure("spark.sql.ansi.enabled", is_ansi)
    pairs = spark.sql(f"select named_struct('the id', 7) as who, posexplode(array({items})) as (place, `a.``b`)")
    scores = model_of_two_workers.copy().setUserCol("who.the id").setItemCol("`a.``b`").transform(pairs).collect()
    assert len(scores) == 4 and [row.place for row in scores if not math.isnan(row.prediction)] == [0]
