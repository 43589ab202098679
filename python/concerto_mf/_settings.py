"""Converts between the parameters of `Factorization` and the configuration keys of the engine."""

from __future__ import annotations

import datetime
import json
import os
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from typing import Any

import numpy as np

from . import _engine
from ._job import is_temporary

KEYS = {  # The configuration key of each parameter that has one.
    "objective": "model.objective", "solver": "solver.kind", "rank": "model.rank", "epochs": "solver.epochs",
    "regularization": "model.regularization", "alpha": "model.alpha", "unobserved_weight": "model.unobserved_weight",
    "seed": "model.seed", "threads": "compute.threads", "defaults": "model.defaults",
    "loss": "model.loss", "temperature": "model.temperature", "balance": "model.balance", "events": "data.events",
    "device": "compute.backend", "consistency": "replication.level", "checkpoints": "output.checkpoints",
    "auto": "model.auto"}
# These keys say how to run the training, not which model to train.
_PER_RUN_KEYS = ("compute.threads", "compute.backend", "replication.level", "output.checkpoints")
_PARAMETER_OF = {key: name for name, key in KEYS.items()}
_COLUMN_PREFIX = "data.columns."
_LAYOUT_KEYS = ("data.format", "data.separator", "data.header", "data.encoding", "data.missing", "data.item_separator",
                "data.date_order")


class DefaultText(str):
    """Marks a parameter's default value, to distinguish it from an equal string that the caller passes."""


DEFAULT_OBJECTIVE = DefaultText("explicit")


def engine_settings(parameters: Mapping[str, Any], settings: Mapping[str, Any] | None,
                    value_kind: str = "ratings") -> list[tuple[str, _engine.SettingValue]]:
    """Converts the parameters in `KEYS` and `settings` to (key, value) pairs, without None and with a few defaults."""
    found = {key: parameters[name] for name, key in KEYS.items() if parameters[name] is not None}
    if not found.get("model.auto", True):
        del found["model.auto"]
    for key, value in (settings or {}).items():
        if value is None:
            continue
        if key in found:
            raise ValueError(f"settings: {key} is already set by the parameter {_PARAMETER_OF[key]}; "
                             "use that parameter")
        found[key] = value
    if isinstance(found.get("data.events"), Mapping):
        found["data.events"] = _events_text(found["data.events"])
    if isinstance(found.get("model.objective"), DefaultText):
        if value_kind == "none" and parameters["auto"] is None and not found.get("data.events"):
            found.setdefault("model.auto", True)
        is_implicit = found.get("data.events") or value_kind == "none" or (found.get("model.auto")
                                                                           and value_kind == "amounts")
        found["model.objective"] = "implicit" if is_implicit else "explicit"
    found.setdefault("model.defaults", "auto")
    return [(key, _engine_value(key, value)) for key, value in found.items()]


def _events_text(events: Mapping[Any, Any]) -> str:
    for kind in events:
        if "," in str(kind):
            raise ValueError(f"events: the type {kind!r} contains a comma; rename it")
    return ",".join(f"{kind}={weight}" for kind, weight in events.items())


@contextmanager
def errors_in_terms_of(parameters: Mapping[str, Any]) -> Iterator[None]:
    """Rewrites errors to name a parameter instead of its configuration key, for each of `parameters` that is set."""
    try:
        yield
    except ValueError as error:
        keys = {KEYS[name]: name for name, value in parameters.items() if value is not None}
        if type(error) is ValueError and (key := next((key for key in keys if str(error).startswith(key)), None)):
            error.args = (keys[key] + str(error).removeprefix(key),)
        raise


def opening_settings(settings: Mapping[str, Any]) -> list[tuple[str, _engine.SettingValue]]:
    """Returns the settings that apply to opening a model and to its queries."""
    return [(key, _engine_value(key, value)) for key, value in settings.items()
            if value is not None and (key.startswith("compute.") or key == "security.at_rest_key")]


def chosen_settings(config_json: str) -> dict[str, Any]:
    """Returns the keys of a model's configuration that describe its training, with their values."""
    return {key: value for key, value in _flattened(json.loads(config_json)).items()
            if key.startswith(("data.", "model.", "solver.", "evaluate.")) and value not in (None, "")
            and not is_temporary(value)}


def column_settings(columns: Mapping[str, Any] | None) -> dict[str, _engine.SettingValue]:
    """Converts the parameter `columns` to configuration keys."""
    return {_COLUMN_PREFIX + role: str(column) for role, column in (columns or {}).items()}


def columns_from_settings(settings: Mapping[str, Any] | None) -> dict[str, Any]:
    """Converts configuration keys to the parameter `columns`."""
    return {key.removeprefix(_COLUMN_PREFIX): column for key, column in (settings or {}).items()
            if key.startswith(_COLUMN_PREFIX) and column not in (None, "")}


def layout_settings(settings: Mapping[str, _engine.SettingValue]) -> dict[str, _engine.SettingValue]:
    """Returns the settings that say how a file is parsed."""
    return {key: value for key, value in settings.items() if key in _LAYOUT_KEYS or key.startswith(_COLUMN_PREFIX)}


def restored_parameters(config_json: str, given_keys: list[str] | None) -> dict[str, Any]:
    """Returns the parameters that a model was trained with, from its configuration and the keys that were set."""
    config = _flattened(json.loads(config_json))
    if not config:
        return {}
    least = {key: config[key] for key in ("model.objective", "solver.kind")}
    try:
        found = {key: config[key] for key in (_infer_given_keys(config) if given_keys is None else given_keys)
                 if config.get(key) is not None and not is_temporary(config[key])} | least
        validation = config.get("data.validation")
        # A validation file suits only the original training data.
        if validation and isinstance(validation, str) and not _engine.is_period(validation):
            for key in ("data.validation", "solver.stop_after", "solver.stop_metric", "solver.refit"):
                found.pop(key, None)
        if "data.split.test" not in found and config.get("data.test"):
            found.pop("output.publish_if", None)
        _engine.full_config(list(found.items()))
    except ValueError:  # This version does not accept the settings of the one that wrote the model.
        found = least
    found["model.defaults"] = None if config.get("model.defaults") == "auto" else "fixed"
    if found.get("data.events"):
        parts = (part.rpartition("=") for part in found["data.events"].split(",") if part)
        found["data.events"] = {kind.strip(): parse_number(weight.strip()) for kind, _, weight in parts}
    columns = {key.removeprefix(_COLUMN_PREFIX): value for key, value in found.items()
               if key.startswith(_COLUMN_PREFIX)}
    others = {key: value for key, value in found.items()
              if key not in _PARAMETER_OF and not key.startswith(_COLUMN_PREFIX)}
    return {**{_PARAMETER_OF[key]: value for key, value in found.items() if key in _PARAMETER_OF},
            "columns": columns or None, "settings": others or None}


def _infer_given_keys(config: dict[str, Any]) -> list[str]:
    """Returns the keys needed to train the same model again, for an old model that does not record which were set."""
    named = [key for key in _PARAMETER_OF if config.get(key) is not None and key not in _PER_RUN_KEYS]
    usual = _flattened(json.loads(_engine.full_config([(key, config[key]) for key in named])))
    return named + [key for key, value in config.items()
                    if key.startswith(("data.", "model.", "solver.", "evaluate.")) and value != usual.get(key)
                    and key not in ("data.train", "data.test", *named) and value != ""]


def _flattened(table: Mapping[str, Any], prefix: str = "") -> dict[str, Any]:
    flat: dict[str, Any] = {}
    for name, value in table.items():
        flat |= _flattened(value, f"{prefix}{name}.") if isinstance(value, dict) else {prefix + name: value}
    return flat


def tuned_parameters(found: list[tuple[str, _engine.SettingValue]],
                     settings: Mapping[str, Any] | None) -> dict[str, Any]:
    """Returns the parameters that store the result of a search, including an updated copy of `settings`."""
    # If the search chose between the losses, the settings of the other loss no longer apply.
    foreign = _engine.keys_foreign_to(str(dict(found).get("model.loss", "squared")))
    parameters: dict[str, Any] = dict.fromkeys(_PARAMETER_OF[key] for key in ("model.loss", *foreign)
                                               if key in _PARAMETER_OF)
    others = {key: value for key, value in (settings or {}).items() if key not in foreign}
    for key, value in found:
        if key in _PER_RUN_KEYS or key == "data.events":
            continue
        if key in _PARAMETER_OF:
            parameters[_PARAMETER_OF[key]] = value
        elif key.startswith(("model.", "solver.")):
            others[key] = value
    if "data.validation" not in others:  # The search had a validation set that `fit` will lack.
        for key in ("solver.refit", *(() if "data.split.test" in others else ("data.split.by",))):
            others.pop(key, None)
    for name in (*parameters, "defaults", "auto"):
        others.pop(KEYS[name], None)
    # `found` leaves out the keys that have their fixed defaults, so `fit` must use those defaults.
    return {**parameters, "defaults": "fixed", "auto": False, "settings": others or None}


def parse_number(text: str) -> int | float | str:
    """Converts the text of a setting to a number if it is one."""
    for kind in (int, float):
        try:
            return kind(text)
        except ValueError:
            pass
    return text


def period_text(value: Any) -> Any:
    """Converts a date or a duration to the text that the engine reads. Other values stay as they are."""
    if isinstance(value, (np.datetime64, np.timedelta64)):
        value = value.astype(f"{type(value).__name__}[us]").item()
    if isinstance(value, datetime.timedelta):
        return f"{value.total_seconds():f}s"
    return value.isoformat() if isinstance(value, datetime.date) else value


def _engine_value(key: str, value: Any) -> _engine.SettingValue:
    """Converts NumPy scalars, dates, durations, paths and tuples to the types that the engine accepts."""
    value = period_text(value)
    if isinstance(value, np.generic):
        value = value.item()
    if isinstance(value, os.PathLike):
        value = os.fsdecode(value)
    if isinstance(value, tuple):
        value = list(value)
    if not isinstance(value, (bool, int, float, str, list)):
        raise ValueError(f"settings: {key} must be a number, a string, a bool or a list, not {value!r}; use dotted "
                         "keys, such as \"solver.cg_steps\"")
    plain: _engine.SettingValue = value
    return plain
