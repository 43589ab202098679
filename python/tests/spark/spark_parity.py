"""Compares one epoch of Concerto with one iteration of Spark, from the same factors."""
import numpy as np
import pandas as pd
from concerto_mf import Factorization
from concerto_mf.spark import ALS
from pyspark.ml import recommendation

REGULARIZATION, ALPHA = 0.1, 2.0


def interactions(users=150, items=60, count=3000):
    """Values from -2 to 5, including zeros, and many repeated pairs."""
    random = np.random.default_rng(1)
    return pd.DataFrame({"user": random.integers(0, users, count), "item": random.integers(0, items, count),
                         "rating": random.integers(-2, 6, count).astype(float)})


def matrices_of(model):
    return [np.array([row.features for row in sorted(frame.collect())], dtype=np.float32)
            for frame in (model.userFactors, model.itemFactors)]


def loss_of(rows, matrices, is_implicit):
    """Spark's objective."""
    users, items = (matrix.astype(float) for matrix in matrices)
    user, item, value = (rows[name].to_numpy() for name in ("user", "item", "rating"))
    score = np.sum(users[user] * items[item], axis=1)
    counted = value > 0 if is_implicit else np.ones(len(value))
    penalty = REGULARIZATION * np.sum(counted * (np.sum(users[user]**2, axis=1) + np.sum(items[item]**2, axis=1)))
    if not is_implicit:
        return float(np.sum((value - score)**2) + penalty)
    observed = (1 + ALPHA * np.abs(value)) * ((value > 0) - score)**2 - score**2
    return float(np.sum((users @ items.T)**2) + np.sum(observed) + penalty)


def compare(spark, folder, is_implicit, nonnegative, **more):
    """Returns the largest difference of a factor relative to the largest factor, the ratio of the losses, and more."""
    rows = interactions()
    frame = spark.createDataFrame(rows).coalesce(1)
    params = {"rank": 8, "regParam": REGULARIZATION, "alpha": ALPHA, "implicitPrefs": is_implicit, "seed": 1,
              "nonnegative": nonnegative, "numUserBlocks": 1, "numItemBlocks": 1}
    start, theirs = (matrices_of(recommendation.ALS(maxIter=count, **params).fit(frame)) for count in (2, 3))
    Factorization.from_factors(*start, objective="implicit" if is_implicit else "explicit").save(f"{folder}/start")
    ours = matrices_of(ALS(maxIter=1, settings={"model.warm_start": f"{folder}/start"}, **params, **more).fit(frame))
    return {"difference": max(float(np.abs(one - other).max() / np.abs(other).max())
                              for one, other in zip(ours, theirs, strict=True)),
            "loss_ratio": loss_of(rows, ours, is_implicit) / loss_of(rows, theirs, is_implicit),
            "lowest_factor": min(float(matrix.min()) for matrix in ours)}
