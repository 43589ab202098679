// Python bindings for trained models, which wrap the `Recommender` of the C++ library (concerto.hpp).
#pragma once

#include <nanobind/nanobind.h>

namespace concerto::python {

/// Adds the class `Recommender` to the module.
void bind_factorization(nanobind::module_& module);

}  // namespace concerto::python
