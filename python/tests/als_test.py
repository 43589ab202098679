"""AlternatingLeastSquares beside plain linear algebra, and what users meet: types, errors, threads, forks, signals."""
import io
import multiprocessing
import os
import pickle
import signal
import subprocess
import sys
import threading

import numpy as np
import pytest
import scipy.sparse as sp
from concerto_mf.als import AlternatingLeastSquares, ModelFitError, ParameterWarning, calculate_loss


def clicks(users=60, items=40, seed=1):
    """Users like what has their number's remainder; a few of the values are dislikes."""
    draw = np.random.default_rng(seed)
    dense = (np.arange(users)[:, None] % 4 == np.arange(items) % 4) * draw.integers(0, 4, (users, items))
    dense = dense.astype(np.float32)
    dense[draw.random(dense.shape) < 0.02] = -1.0
    return sp.csr_matrix(dense)


def trained(matrix, **settings):
    model = AlternatingLeastSquares(**{"factors": 8, "random_state": 3, "iterations": 10, **settings})
    model.fit(matrix, show_progress=False)
    return model


def exact_row(row, items, regularization, alpha):
    """The normal equations of Hu, Koren and Volinsky 2008 in double."""
    confidence = np.where(row != 0, alpha * np.abs(row), 1.0)
    system = (items.T * confidence) @ items + regularization * np.eye(items.shape[1])
    return np.linalg.solve(system, items.T @ np.where(row > 0, alpha * row, 0.0))


@pytest.mark.parametrize("count", [1, 40])
def test_duplicates_in_a_row_are_summed(count):
    model = trained(clicks(), alpha=3.0)
    repeated = sp.csr_matrix(([1.0, 2.0, 1.0] * count, [4, 0, 4] * count, range(0, 3 * count + 1, 3)), (count, 40))
    items = model.item_factors.astype(np.float64)
    expected = exact_row(repeated.toarray()[0], items, model.regularization, model.alpha)
    assert model.recalculate_user(list(range(count)), repeated)[-1] == pytest.approx(expected, rel=1e-2, abs=1e-3)
    score, parts, _ = model.explain(count - 1, repeated, 8)
    assert score == pytest.approx(items[8] @ expected, abs=1e-3)
    assert sorted(item for item, _ in parts) == [0, 4]
    assert repeated.nnz == 3 * count


def test_rows_solve_the_normal_equations():
    matrix = clicks()
    model = trained(matrix, use_cg=False, regularization=0.5, alpha=3.0)
    items = model.item_factors.astype(np.float64)
    rows = model.recalculate_user(np.arange(60), matrix)
    for user in range(60):
        expected = exact_row(matrix[user].toarray()[0].astype(np.float64), items, 0.5, 3.0)
        assert np.allclose(rows[user], expected, atol=2e-4)


def test_lists_are_those_of_all_scores():
    matrix = clicks()
    model = trained(matrix)
    scores = model.user_factors @ model.item_factors.T
    scores[matrix.toarray() != 0] = -np.inf
    ids, found = model.recommend(np.arange(60), matrix, N=5)
    assert ids.dtype == np.int32
    assert np.allclose(found, -np.sort(-scores, axis=1)[:, :5], atol=1e-6)
    assert np.allclose(np.take_along_axis(scores, ids, axis=1), found, atol=1e-6)


def test_what_is_left_out_stands_last():
    matrix = clicks()
    model = trained(matrix)
    seen = set(matrix[5].indices)
    ids, scores = model.recommend(5, matrix[5], N=45, filter_items=[0, 1])
    assert set(ids[40 - len(seen | {0, 1}):40]) == seen | {0, 1}
    assert scores[39] == np.finfo(np.float32).min
    assert (ids[40:] == 0).all() and (scores[40:] == 0).all()
    ids, _ = model.recommend(5, matrix[5], items=[7, 3, 9], filter_already_liked_items=False)
    assert set(ids) == {3, 7, 9}


@pytest.mark.parametrize("index", [np.int32, np.int64])
@pytest.mark.parametrize("value", [np.int8, np.int64, np.float64, bool])
def test_any_types_of_a_matrix(index, value):
    matrix = abs(clicks())
    expected = trained(matrix.astype(value).astype(np.float32))
    other = matrix.astype(value)
    other.indices, other.indptr = other.indices.astype(index), other.indptr.astype(index)
    assert np.array_equal(trained(other).user_factors, expected.user_factors)
    assert np.array_equal(trained(sp.csr_array(other)).user_factors, expected.user_factors)


def test_order_and_repeats_do_not_matter():
    matrix = clicks()
    coo = matrix.tocoo()
    order = np.random.default_rng(1).permutation(coo.nnz)
    rows = np.tile(coo.row[order], 2)
    by_row = np.argsort(rows, kind="stable")
    halves = sp.csr_matrix((np.tile(coo.data[order] / 2, 2)[by_row], np.tile(coo.col[order], 2)[by_row],
                            np.searchsorted(rows[by_row], np.arange(61))), shape=matrix.shape)
    assert np.allclose(trained(halves).item_factors, trained(matrix).item_factors, atol=1e-6)
    with pytest.warns(ParameterWarning):
        trained(matrix.tocoo())


def test_fit_goes_on_from_its_factors():
    matrix = clicks()
    twice = trained(matrix, iterations=3)
    twice.fit(matrix, show_progress=False)
    assert np.allclose(twice.user_factors, trained(matrix, iterations=6).user_factors, atol=1e-6)
    losses = [trained(matrix, iterations=count) for count in (1, 10)]
    first, last = (calculate_loss(abs(matrix), one.user_factors, one.item_factors, 0.01) for one in losses)
    assert last < first


def test_errors_name_the_argument():
    matrix = clicks()
    model = trained(matrix)
    for call, kind, words in [
            (lambda: AlternatingLeastSquares().recommend(0, matrix[0]), ValueError, "call fit first"),
            (lambda: model.recommend(99, matrix[0]), IndexError, "userid: ids must be between 0 and 59"),
            (lambda: model.recommend([0, 1], matrix[0]), ValueError, "user_items has 1 rows for 2 ids"),
            (lambda: model.recommend(0, matrix[0].tocsc()), ValueError, "user_items must be a SciPy CSR matrix"),
            (lambda: model.recommend(0, matrix[0], items=[1, 40]), IndexError, "items: ids must be between"),
            (lambda: model.similar_items(-1), IndexError, "itemid"),
            (lambda: model.recommend("7", matrix[7]), IndexError, "ids must be integers"),
            (lambda: model.recommend(0, clicks(1, 50)), ValueError, "has 50 columns"),
            (lambda: model.recommend(0, matrix[0], filter_items=[99]), IndexError, "filter_items"),
            (lambda: model.recommend(0, matrix[0], N=-1), ValueError, "N must be"),
            (lambda: model.partial_fit_users([-1], matrix[0]), IndexError, "non-negative"),
            (lambda: model.explain(7, matrix[7], 1), IndexError, "pass the whole matrix"),
            (lambda: trained(matrix, factors=0), ValueError, "factors must be at least 1"),
            (lambda: trained(matrix, regularization=float("nan")), ValueError, "regularization must be"),
            (lambda: trained(matrix * np.float32("nan")), ModelFitError, "contains NaN or infinite values"),
            (lambda: trained(sp.csr_matrix((matrix.data, matrix.indices + 1, matrix.indptr), shape=matrix.shape)),
             ValueError, "corrupt"),
            (lambda: model.recalculate_user(0, clicks(1, 50)), ValueError, "has 50 columns"),
            (lambda: model.fit(clicks(10, 10), show_progress=False), ValueError, "to None to train from scratch"),
            (lambda: model.fit([[1, 2]], show_progress=False), ValueError, "user_items must be a SciPy sparse matrix"),
            (lambda: AlternatingLeastSquares(num_threads=-1).fit(sp.csr_matrix([[1.0]])), ValueError, "num_threads")]:
        with pytest.raises(kind, match=words):
            call()


def test_a_smaller_matrix_in_recommend_is_no_crash():
    matrix = clicks()
    model = trained(matrix)
    small = sp.csr_matrix((1, 3), dtype=np.float32)
    assert len(model.recommend(0, small, N=4)[0]) == 4


def test_one_user_and_many_get_the_same():
    matrix = clicks()
    model = trained(matrix, regularization=0.5)
    users = np.arange(60)
    for settings in ({}, {"recalculate_user": True}, {"items": [3, 4, 5, 9]}, {"filter_items": [1, 2]}):
        ids, scores = model.recommend(users, matrix, N=7, **settings)
        for user in users:
            own, own_scores = model.recommend(user, matrix[user], N=7, **settings)
            assert np.allclose(own_scores, scores[user], atol=2e-5)
            assert len(set(own) ^ set(ids[user])) <= 2  # where scores differ by less than digits
    assert np.array_equal(model.similar_items(users[:40], N=4)[0][7], model.similar_items(7, N=4)[0])
    assert len(model.recommend(0, matrix[0], items=[])[0]) == 0
    row = sp.csr_array(matrix)[7]
    assert np.array_equal(model.recommend(7, row)[0], model.recommend(7, matrix[7])[0])


def large_catalog(layout=np.ascontiguousarray):
    """Large enough that one query uses several threads."""
    generator = np.random.default_rng(2)
    model = AlternatingLeastSquares(factors=21, num_threads=2)
    model.user_factors = layout(generator.standard_normal((9, 21), dtype=np.float32))
    model.item_factors = layout(generator.standard_normal((50_000, 21), dtype=np.float32))
    return model


@pytest.mark.parametrize("layout", [np.ascontiguousarray, np.asfortranarray])
def test_a_large_catalog_is_ranked_exactly_and_as_it_is_now(layout):
    model = large_catalog(layout)
    users = np.array([3, 1, 4], dtype=np.uint64)
    for _ in range(2):
        order = np.argsort(-(model.user_factors[[3, 1, 4]] @ model.item_factors.T), axis=1)
        hidden = order[:, 0]
        ids, _ = model.recommend(users, None, 5, filter_already_liked_items=False, filter_items=hidden)
        assert ids.tolist() == [[item for item in row[:8] if item not in hidden][:5] for row in order]
        assert model.similar_items(49_999, 3)[0][0] == 49_999
        model.item_factors *= -1


def test_filters_are_ids_or_masks():
    model = large_catalog()
    best, second = model.similar_items(7, 2)[0]
    for hidden in (best, [best], {int(best)}, [float(best)], np.arange(50_000) == best):
        assert model.similar_items(7, 1, filter_items=hidden)[0].tolist() == [second]
        assert model.similar_items(7, 2, items=hidden)[0].tolist() == [best]
    for wrong in ([1.5], [-1], [50_000]):
        with pytest.raises(IndexError, match=r"^filter_items: ids must be"):
            model.similar_items(7, filter_items=wrong)
    with pytest.raises(IndexError, match=r"^filter_users: ids must be between 0 and 8"):
        model.similar_users(1, filter_users=[9])


def similar_in_child(queue):
    queue.put(int(large_catalog().similar_items(7)[0][0]))


@pytest.mark.filterwarnings("ignore::DeprecationWarning")
def test_the_threads_of_rankings_work_after_a_fork():
    assert large_catalog().similar_items(7)[0][0] == 7
    context = multiprocessing.get_context("fork")
    queue = context.Queue()
    child = context.Process(target=similar_in_child, args=(queue,))
    child.start()
    assert queue.get(timeout=30) == 7
    child.join()


def test_a_callback_finds_the_model():
    matrix = clicks()
    model = AlternatingLeastSquares(factors=4, iterations=3, random_state=np.random.default_rng(1))
    losses = []
    model.fit(matrix, show_progress=False, callback=lambda *_: losses.append(
        calculate_loss(abs(matrix), model.user_factors, model.item_factors, 0.01)))
    assert losses == sorted(losses, reverse=True)
    file = io.BytesIO()
    model.save(file)  # without its generator
    file.seek(0)
    assert AlternatingLeastSquares.load(file).random_state is None


def test_saved_loaded_and_pickled():
    matrix = clicks()
    model = trained(matrix, alpha=2.0, dtype=np.float64)
    file = io.BytesIO()
    model.save(file)
    file.seek(0)
    for other in (AlternatingLeastSquares.load(file), pickle.loads(pickle.dumps(model))):
        assert other.alpha == 2.0 and other.item_factors.dtype == np.float64
        assert np.array_equal(other.recommend(1, matrix[1])[0], model.recommend(1, matrix[1])[0])


def in_child(queue):
    queue.put(trained(clicks()).user_factors)


def test_in_threads_and_after_a_fork():
    expected = trained(clicks()).user_factors
    found = [None] * 4

    def work(place):
        found[place] = trained(clicks()).user_factors
    threads = [threading.Thread(target=work, args=(place,)) for place in range(4)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    context = multiprocessing.get_context("fork")
    queue = context.Queue()
    child = context.Process(target=in_child, args=(queue,))
    child.start()
    found.append(queue.get(timeout=60))
    child.join()
    assert all(np.array_equal(one, expected) for one in found)


ENDLESS = """
import numpy as np, scipy.sparse as sp
from concerto_mf.als import AlternatingLeastSquares
matrix = sp.random(20000, 5000, density=0.01, format="csr", dtype=np.float32, random_state=np.random.default_rng(1))
model = AlternatingLeastSquares(factors=64, iterations=1000000)
try:
    model.fit(matrix, show_progress=False, callback=lambda *of: print("epoch", flush=True) if of[0] == 0 else None)
except KeyboardInterrupt:
    print("interrupted", np.isfinite(model.user_factors).all())
"""


def test_an_interrupt_ends_an_endless_fit():
    process = subprocess.Popen([sys.executable, "-c", ENDLESS], stdout=subprocess.PIPE, text=True)
    assert process.stdout.readline() == "epoch\n"
    os.kill(process.pid, signal.SIGINT)
    out, _ = process.communicate(timeout=60)
    assert out == "interrupted True\n"
    assert process.returncode == 0


def test_has_the_remaining_names_of_implicit(tmp_path):
    matrix = clicks()
    model = AlternatingLeastSquares(factors=4, random_state=1)
    model.fit(matrix, show_progress=False)
    np.testing.assert_allclose(model.YtY, np.einsum("ia,ib->ab", model.item_factors, model.item_factors), atol=1e-4)
    np.testing.assert_allclose(model.XtX, np.einsum("ia,ib->ab", model.user_factors, model.user_factors), atol=1e-4)
    some = np.array([0, 1, 4, 6])
    best_first = some[np.argsort(-model.item_factors[some] @ model.user_factors[0])]
    assert list(model.rank_items(0, matrix[0], some)[0][:4]) == list(best_first)
    model.save(tmp_path / "shop")
    for path in (tmp_path / "shop", str(tmp_path / "shop"), tmp_path / "shop.npz"):
        assert np.array_equal(AlternatingLeastSquares.load(path).item_factors, model.item_factors)


def test_recommend_all_takes_the_arguments_of_implicit():
    matrix = clicks()
    model = AlternatingLeastSquares(factors=4, random_state=1)
    model.fit(matrix, show_progress=False)
    users = np.arange(matrix.shape[0])
    for positional, named, meant in (
            ((True,), {}, {"recalculate_user": True}),
            ((False, True), {}, {}),
            ((True, False, [1]), {},
             {"recalculate_user": True, "filter_already_liked_items": False, "filter_items": [1]}),
            ((False,), {"filter_already_liked_items": True}, {})):
        expected = model.recommend(users, matrix, 3, **meant)[0]
        assert np.array_equal(model.recommend_all(matrix, 3, *positional, **named), expected)
    assert np.array_equal(model.recommend_all(matrix[5:], 3, users_items_offset=5), model.recommend_all(matrix, 3)[5:])
