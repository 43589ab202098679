// Python bindings for tabular inputs, such as data frames, which the engine reads like files.
#pragma once

#include <nanobind/nanobind.h>

namespace concerto::python {

void bind_tables(nanobind::module_& module);

}  // namespace concerto::python
