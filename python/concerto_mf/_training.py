"""Carries out `Factorization.fit`, in this process or in workers."""

from __future__ import annotations

import contextlib
import os
from collections.abc import Callable, Iterator, Mapping
from typing import Any, NamedTuple

import numpy as np

from . import _engine, _job
from ._metrics import Metrics, metrics_from_report
from ._progress import progress_bar
from ._settings import opening_settings

Epoch = dict[str, Any]
Callback = Callable[[Epoch], Any]


class Request(NamedTuple):
    """The arguments of one training run."""

    data: _engine.Ratings | str  # A path is allowed only if `needs_command` is true.
    settings: dict[str, _engine.SettingValue]
    workers: int
    start: _engine.Recommender | str | None
    resume: bool
    callback: Callback | None
    progress: bool


class Result(NamedTuple):
    """A trained model, and the results of training that the estimator keeps beside it."""

    model: _engine.Recommender
    history: list[Epoch]
    metrics: Metrics | None
    choices: list[str]


def needs_command(settings: Mapping[str, Any], workers: int) -> bool:
    """Whether training must run the `concerto` command, which is the case with several workers or checkpoints."""
    return workers > 1 or bool(settings.get("output.checkpoints"))


@contextlib.contextmanager
def validation_file(ratings: _engine.Ratings, objective: _engine.SettingValue) -> Iterator[str]:
    """Yields the path of a temporary file with a validation set. Error messages show "validation" for the path."""
    with _job.Workspace() as space:
        path = space.path("validation")
        _engine.write_for_workers(ratings, [("model.objective", objective)], path)
        try:
            yield path
        except ValueError as error:
            error.args = (str(error).replace(path, "validation"),)
            raise


def train(request: Request) -> Result:
    """Trains a model."""
    settings = dict(request.settings)
    with contextlib.ExitStack() as stack:
        is_command = needs_command(settings, request.workers)
        if request.resume and not settings.get("output.checkpoints"):
            raise ValueError("resume=True needs checkpoints; set the parameter checkpoints to a folder")
        if is_command or isinstance(request.start, _engine.Recommender):
            space = stack.enter_context(_job.Workspace())
        if isinstance(request.start, _engine.Recommender):
            request.start.dump(space.path("init_model"), False)
            settings["model.warm_start"] = space.path("init_model")
        elif request.start is not None:
            settings["model.warm_start"] = request.start
        shown = stack.enter_context(progress_bar(None, request.progress))
        last_told = 0

        def on_epoch(record: dict[str, Any], epochs: int) -> bool:
            nonlocal last_told
            shown.total = epochs
            shown.update(record["epoch"] - getattr(shown, "n", 0))
            if request.callback is None or record["epoch"] <= last_told:  # A refit and a recovery repeat epochs.
                return False
            last_told = record["epoch"]
            answer = request.callback(_flatten_epoch(record))
            return isinstance(answer, (bool, np.bool_)) and bool(answer)

        lacks_update = request.resume and _engine.was_updated_since(str(settings["output.checkpoints"]),
                                                                    str(settings.get("model.warm_start", "")))
        if is_command:
            result = _train_by_command(request, settings, space, on_epoch)
        else:
            assert isinstance(request.data, _engine.Ratings)
            model = _engine.train(request.data, list(settings.items()),
                                  on_epoch if request.progress or request.callback else None)
            result = Result(model, [_flatten_epoch(record) for record in model.history()], None, model.choices())
        if isinstance(request.start, _engine.Recommender):
            result.model.set_lineage(request.start.lineage()[0], True)
        # The initial model was updated after the checkpoint's run began, and the result lacks that update. Set a digest
        # that no stored model has, so that saving cannot replace the updated model.
        if lacks_update:
            result.model.set_lineage(dict.fromkeys(result.model.lineage()[0], 1), True)
        return result


def _train_by_command(request: Request, settings: dict[str, _engine.SettingValue], space: _job.Workspace,
                      on_epoch: _job.OnEpoch) -> Result:
    for key in ("output.model", "output.tag", "output.report", "data.train"):
        if settings.get(key):
            raise ValueError(f"settings: {key} cannot be used with workers or checkpoints; remove it, or run "
                             "`concerto train`")
    _engine.full_config(list(settings.items()))
    ratings = request.data if isinstance(request.data, _engine.Ratings) else None
    if ratings is not None:
        _engine.write_for_workers(ratings, list(settings.items()), space.path("interactions"))
    for_workers = {key: value for key, value in settings.items() if key != "output.publish_if"}  # save() checks it.
    if threads := settings.get("compute.threads"):
        for_workers["compute.threads"] = max(1, int(str(threads)) // request.workers)
    if request.callback is not None:  # The relaxed consistency levels evaluate each epoch only on request.
        for_workers.setdefault("evaluate.every", 1)
    data = os.fspath(request.data) if isinstance(request.data, str) else space.path("interactions")
    start = str(settings.get("model.warm_start", ""))
    digests = _engine.digests_at(start) if start else {}
    try:
        report = _job.train(space, data, for_workers, request.workers, request.resume, on_epoch)
    except KeyboardInterrupt:
        if settings.get("output.checkpoints"):  # The run ends with a checkpoint, unless Ctrl-C is pressed again.
            space.stop_and_wait()
        raise
    model = _engine.Recommender.open(report["final"]["model"], opening_settings(settings),
                                     _engine.Ratings() if ratings is None else ratings)
    model.set_lineage(digests, bool(start))
    if settings.get("output.publish_if"):
        _engine.attach_test_set(model, [*settings.items(), ("data.train", data)])
    final = report["final"]
    return Result(model, [_flatten_epoch({**epoch, "test": epoch["metrics"]}) for epoch in report["epochs"]],
                  metrics_from_report(final) if final["metrics"] or final.get("parts") else None,
                  [choice["text"] for choice in report.get("choices", [])])


def _flatten_epoch(record: Mapping[str, Any]) -> Epoch:
    metrics = {f"{part}_{name}": value for part in ("validation", "test") for name, value in dict(record[part]).items()}
    return {"epoch": record["epoch"], "seconds": record["seconds"], "loss": record["loss"], **metrics}
