"""The one case of training that every run of the tests includes."""
from concerto_mf.spark import recommend
from pyspark.ml.recommendation import ALSModel
from spark_samples import best_of, factors_of, frame_of, lists_of, pairs_of, ratings, small_als


def test_fit_returns_sparks_model_and_lists_leave_out_seen_items(spark):
    rows = ratings()
    frame, als = frame_of(spark, rows), small_als()
    model = als.fit(frame)
    assert (type(model), model.uid, model.rank) == (ALSModel, als.uid, 3)
    users, items = factors_of(model.userFactors), factors_of(model.itemFactors)
    assert max(abs(users[user] @ items[item] - rating) for user, item, rating in rows.itertuples(index=False)) < 0.2
    assert lists_of(recommend(model, 4, exclude=frame)) == best_of(users, items, 4, pairs_of(rows))
