"""The estimator has Spark's objective."""
import pytest
from spark_parity import compare


@pytest.mark.parametrize("workers", [1, 2])
@pytest.mark.parametrize("is_implicit", [False, True])
def test_an_epoch_equals_sparks_iteration(spark, tmp_path, is_implicit, workers):
    found = compare(spark, tmp_path, is_implicit, False, numWorkers=workers)
    assert found["difference"] < 1e-4


@pytest.mark.parametrize("is_implicit", [False, True])
def test_nonnegative_loss_is_no_higher_than_sparks(spark, tmp_path, is_implicit):
    found = compare(spark, tmp_path, is_implicit, True)
    assert found["lowest_factor"] >= 0
    assert found["loss_ratio"] < 1 + 1e-6  # the rounding of 32-bit factors
