"""Errors carry their reason, whether the engine runs in this process or in workers."""
import json
import pickle

import pytest
from concerto_mf import ConflictError, Factorization
from concerto_mf._job import error_from_log, format_event, parse_event
from samples import stars


def line(**fields):
    return json.dumps({"level": "error", "program": "concerto", "event": "log", "message": "any words", **fields})


@pytest.mark.parametrize("workers", [1, 2])
def test_divergence_has_its_reason(workers):
    with pytest.raises(ValueError, match="diverged") as caught:
        Factorization(rank=4, workers=workers, settings={"solver.learning_rate": 1e6}).fit(stars())
    assert caught.type is ValueError and pickle.loads(pickle.dumps(caught.value)).reason == "diverged"


def test_a_superseded_model_is_a_conflict():
    error = error_from_log([line(code="io", reason="superseded")], 1)
    assert type(error) is ConflictError and isinstance(error, OSError)
    assert (str(error), error.reason) == ("any words", "superseded")


def test_the_wording_does_not_choose_the_type():
    assert type(error_from_log([line(code="io", message="training diverged/not enough memory.csv")], 1)) is RuntimeError


def test_the_cause_is_preferred_to_its_consequences():
    quoted = line(level="info", program="concerto-launch", quoted=line(code="out_of_memory", message="the cause"))
    others = [line(code=code) for code in ("cancelled", "io", "bad_input")]
    error = error_from_log([line(program="concerto-launch"), *others, quoted], 2)
    assert (type(error), str(error)) == (MemoryError, "the cause")
    assert format_event(parse_event(quoted)) == "concerto-launch:   | concerto: error: the cause"


@pytest.mark.parametrize("last", ["Segmentation fault", "17", "[]", '{"time":"'])
def test_a_crash_is_reported_with_its_last_line(last):
    assert str(error_from_log([line(level="info"), last, ""], 139)).endswith(f"status 139: {last}")
