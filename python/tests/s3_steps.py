"""Uses S3 from Python. parquet_test.py runs this as a process of its own, which can enter a network namespace."""
import os
import sys

sys.path.append(os.path.join(os.environ["CONCERTO_MANUAL"], "tests/e2e"))
from object_store import MINIO, NO_MINIO, minio, restart_without_network

if why_not := NO_MINIO if not MINIO else restart_without_network():
    print(why_not)
    sys.exit()

import numpy as np
import pyarrow as pa
import pyarrow.csv
import pyarrow.fs
import pyarrow.parquet
import pytest
from concerto_mf import Factorization
from samples import stars


def fit(data, **more):
    return Factorization(rank=3, epochs=2, threads=1, **more).fit(data)


with minio():
    store = pyarrow.fs.S3FileSystem(endpoint_override=os.environ["AWS_ENDPOINT_URL"], region="us-east-1",
                                    allow_bucket_creation=True)
    store.create_dir("shop")
    table = pa.Table.from_pandas(stars().assign(day=stars()["user"] % 3))
    pyarrow.parquet.write_to_dataset(table, "shop/events", ["day"], filesystem=store)
    with store.open_output_stream("shop/events.csv") as stream:
        pyarrow.csv.write_csv(table, stream)
    expected = fit(stars())
    for data in ("s3://shop/events", "s3://shop/events/day=*", "s3://shop/events.csv"):
        np.testing.assert_array_equal(fit(data).user_factors_, expected.user_factors_)
    np.testing.assert_array_equal(fit("s3://shop/events.csv", workers=2).user_factors_,
                                  fit(stars(), workers=2).user_factors_)
    expected.save("s3://shop/model")
    np.testing.assert_array_equal(Factorization.open("s3://shop/model").user_factors_, expected.user_factors_)
    with pytest.raises((ValueError, FileNotFoundError), match="s3://shop/absent"):
        fit("s3://shop/absent")
    os.environ["AWS_SECRET_ACCESS_KEY"] = "wrong"
    with pytest.raises((ValueError, OSError), match=r"s3://shop/events.*access denied"):
        fit("s3://shop/events")
print("done")
