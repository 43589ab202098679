// Whole columns of a Parquet table, from the engine's reader, for concerto_mf/_tables.py.
#pragma once

#include <nanobind/nanobind.h>

namespace concerto::python {

void bind_parquet(nanobind::module_& module);

}  // namespace concerto::python
