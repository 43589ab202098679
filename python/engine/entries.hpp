// Python bindings for loading interactions from files, data frames and sparse matrices.
#pragma once

#include <nanobind/nanobind.h>

namespace concerto::python {

void bind_entries(nanobind::module_& module);

}  // namespace concerto::python
