"""Small data frames, and comparisons of Spark models."""
import numpy as np
import pandas as pd
from concerto_mf.spark import ALS

# Each of these would change or be lost if it were read from a text file as it is.
AWKWARD = ["", " ", "007", "7", "7.0", "NULL", "a,b", "a\nb", "\"", "\u00e9", "e\u0301", "# x"]


def ratings(users=40, items=25, seed=1):
    """Ratings of rank 2, with dense ids from 0."""
    random = np.random.default_rng(seed)
    scores = random.uniform(0.5, 1.5, (users, 2)) @ random.uniform(0.5, 1.5, (2, items))
    user, item = np.nonzero(random.random(scores.shape) < 0.5)
    return pd.DataFrame({"user": user, "item": item, "rating": scores[user, item]})


def awkward_ratings():
    """The same with string users and 64-bit items."""
    rows = ratings()
    names = np.array(AWKWARD + [f"u{number}" for number in range(40 - len(AWKWARD))], dtype=object)
    return rows.assign(user=names[rows["user"]], item=(rows["item"] - 12) * 2**58 + 1)


def frame_of(spark, rows):
    return spark.createDataFrame(rows).coalesce(2)


def small_als(**params):
    return ALS(**{"rank": 3, "maxIter": 8, "regParam": 0.01, "numUserBlocks": 2, "numItemBlocks": 1, **params})


def factors_of(frame):
    """Maps ids to vectors."""
    return {row.id: np.array(row.features) for row in frame.collect()}


def lists_of(frame):
    """Maps ids to the ids in their lists."""
    return {row[0]: [entry[0] for entry in row.recommendations] for row in frame.collect()}


def best_of(queries, candidates, count, seen=frozenset()):
    """The lists that `lists_of` should find, from the results of `factors_of`."""
    return {query: sorted((one for one in candidates if (query, one) not in seen),
                          key=lambda one: -vector @ candidates[one])[:count] for query, vector in queries.items()}


def pairs_of(rows):
    return set(zip(rows["user"], rows["item"], strict=True))


def rmse(model, frame):
    predicted = model.transform(frame).toPandas()
    return float(np.sqrt(np.mean((predicted["rating"] - predicted["prediction"]).to_numpy() ** 2)))
