// Python bindings for training and hyperparameter tuning.
#pragma once

#include <nanobind/nanobind.h>

#include "concerto/train/trainer.hpp"

namespace concerto::python {

/// Converts the record to a dict with the keys "epoch", "seconds", "loss", "test" and "validation".
[[nodiscard]] nanobind::dict epoch_dict(const EpochRecord& record);

void bind_training(nanobind::module_& module);

}  // namespace concerto::python
