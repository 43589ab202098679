// Interactions from Python: columns of ids, values and times.
#pragma once

#include <nanobind/nanobind.h>

namespace concerto::python {

void bind_entries(nanobind::module_& module);

}  // namespace concerto::python
