"""RecTools accepts the subclass, and recommends what it does with the model of implicit. Needs its own environment."""
import implicit.cpu.als
import numpy as np
import pytest
from concerto_mf.rectools import AlternatingLeastSquares
from rectools.dataset import Dataset
from rectools.models import ImplicitALSWrapperModel
from samples import tastes


@pytest.mark.filterwarnings("ignore")
def test_the_lists_are_those_of_implicit(tmp_path):
    frame = tastes().set_axis(["user_id", "item_id", "datetime"], axis=1).assign(weight=1.0)
    dataset = Dataset.construct(frame)
    users = frame["user_id"].unique()
    ours, theirs = (ImplicitALSWrapperModel(kind(factors=5, regularization=1.0, iterations=4, random_state=1))
                    .fit(dataset) for kind in (AlternatingLeastSquares, implicit.cpu.als.AlternatingLeastSquares))
    assert isinstance(ours.model, AlternatingLeastSquares)
    ours.save(tmp_path / "model")
    expected = theirs.recommend(users, dataset, k=5, filter_viewed=True)
    for model in (ours, ImplicitALSWrapperModel.load(tmp_path / "model")):
        lists = model.recommend(users, dataset, k=5, filter_viewed=True)
        assert lists["item_id"].tolist() == expected["item_id"].tolist()
        assert np.allclose(lists["score"], expected["score"], atol=1e-3)
    assert len(ours.fit_partial(dataset, 1).recommend_to_items(["i1"], dataset, k=3)) == 3
