// Training and tuning from Python.
#pragma once

#include <nanobind/nanobind.h>

#include "concerto/train/trainer.hpp"

namespace concerto::python {

/// The keys are those of an epoch in the report of `concerto train`.
[[nodiscard]] nanobind::dict epoch_dict(const EpochRecord& record);

void bind_training(nanobind::module_& module);

}  // namespace concerto::python
