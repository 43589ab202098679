// Declares the functions that add the parts of the Python bindings to the extension module.
#pragma once

#include <nanobind/nanobind.h>

#include "train/trainer.hpp"

namespace concerto::python {

/// Adds the bindings for loading interactions from files, data frames and sparse matrices.
void bind_entries(nanobind::module_& module);
/// Adds the class `Recommender` for trained models, which wraps the `Recommender` of the C++ library (concerto.hpp).
void bind_factorization(nanobind::module_& module);
/// Adds the bindings for tabular inputs, such as data frames, which the engine reads like files.
void bind_tables(nanobind::module_& module);
/// Adds the bindings for training and hyperparameter tuning.
void bind_training(nanobind::module_& module);

/// Converts the record to a dict with the keys "epoch", "seconds", "loss", "test" and "validation".
[[nodiscard]] nanobind::dict epoch_dict(const EpochRecord& record);

}  // namespace concerto::python
