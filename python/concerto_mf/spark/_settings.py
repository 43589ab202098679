"""Checks the estimator's parameters, and converts them to configuration keys that give Spark's objective."""

from __future__ import annotations

import re
from typing import Any

from .. import _engine
from .._settings import KEYS, engine_settings
from ._params import EstimatorParams

_MINIMUMS = {"rank": 1, "maxIter": 1, "regParam": 0, "alpha": 0, "numUserBlocks": 1, "numItemBlocks": 1,
             "numWorkers": 1, "numThreads": 0, "joinLimit": 1}
_PARAMETER_OF_KEY = {
    "model.rank": "rank", "solver.epochs": "maxIter", "model.regularization": "regParam", "model.alpha": "alpha",
    "model.objective": "implicitPrefs", "model.nonnegative": "nonnegative", "model.seed": "seed", "model.loss": "loss",
    "compute.threads": "numThreads"}
# A Spark model is a plain dot product, and the estimator chooses where the data and the model are.
_RESERVED_KEYS = ("model.biases", "model.center", "data.train", "data.ids", "output.model", "output.tag")


def training_settings(params: EstimatorParams) -> dict[str, Any]:
    """Returns the configuration keys for training. Raises ValueError for an invalid parameter."""
    _check_params(params)
    settings = {"model.rank": params.getRank(), "model.seed": params.getSeed() % 2**63,
                "model.objective": "implicit" if params.getImplicitPrefs() else "explicit",
                "data.ids": "labels", "data.outliers": "keep"}
    if params.getLoss() == "squared":
        settings |= _squared_loss_settings(params)
    else:
        settings |= {"model.loss": "softmax", "model.defaults": "auto"}
        if params.isSet(params.maxIter):
            settings["solver.epochs"] = params.getMaxIter()
    settings |= params.getSettings()
    try:
        plain = engine_settings(dict.fromkeys(KEYS), settings)
        _engine.full_config(plain)
    except ValueError as error:
        raise ValueError(re.sub(r"^[\w.]+", lambda key: _PARAMETER_OF_KEY.get(key[0], key[0]), str(error))) from None
    return {key: value for key, value in plain if key in settings}


def _check_params(params: EstimatorParams) -> None:
    for name, lowest in _MINIMUMS.items():
        if not (value := params.getOrDefault(name)) >= lowest:
            raise ValueError(f"{name} must be at least {lowest}, not {value}")
    params._drops_unknown()
    if params.getLoss() not in ("squared", "softmax"):
        raise ValueError(f"loss must be \"squared\" or \"softmax\", not {params.getLoss()!r}")
    if params.getLoss() == "softmax" and (not params.getImplicitPrefs() or params.getNonnegative()):
        raise ValueError("loss=\"softmax\" needs implicitPrefs=True and nonnegative=False")
    for key in params.getSettings():
        if key in _PARAMETER_OF_KEY:
            raise ValueError(f"settings: {key} is set by the parameter {_PARAMETER_OF_KEY[key]}; use that parameter")
        if key in _RESERVED_KEYS:
            raise ValueError(f"settings: {key} cannot be changed in Spark; remove it")


def _squared_loss_settings(params: EstimatorParams) -> dict[str, Any]:
    settings = {"model.defaults": "fixed", "solver.kind": "als", "solver.inner": "cholesky", "data.duplicates": "keep",
                "solver.epochs": params.getMaxIter(), "model.regularization": params.getRegParam(),
                "model.regularization_exponent": 1.0, "model.nonnegative": params.getNonnegative()}
    if params.getImplicitPrefs():
        return settings | {"model.alpha": params.getAlpha()}
    return settings | {"model.biases": False, "model.center": False}
