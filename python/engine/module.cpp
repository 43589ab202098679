// Defines the extension module `concerto_mf._engine`. The Python callers validate the arguments of the functions in
// this file.
#include <nanobind/stl/optional.h>
#include <nanobind/stl/string.h>
#include <nanobind/stl/tuple.h>

#include "concerto/base/error.hpp"

#include "bindings.hpp"
#include "implicit_als.hpp"
#include "interpreter.hpp"
#include "monitor/log/events.hpp"
#include "ranking.hpp"

namespace concerto::python {
namespace {

using namespace nb::literals;

NB_MODULE(_engine, module) {
  nb::register_exception_translator([](const std::exception_ptr& pointer, void* /*payload*/) {
    try {
      std::rethrow_exception(pointer);
    } catch (const Error& error) {
      const bool is_value = error.code() == ErrorCode::kBadInput || error.code() == ErrorCode::kUnsupported;
      // The name of a C++ function means nothing to a Python user, so it is left out of the message.
      const bool names_function = error.where().contains("::");
      const nb::handle other = error.code() == ErrorCode::kOutOfMemory ? PyExc_MemoryError : PyExc_RuntimeError;
      const nb::bytes text(names_function ? error.message().c_str() : error.what());
      const nb::object make = nb::module_::import_("concerto_mf._messages").attr("exception");
      const nb::object raised =
          make(is_value ? PyExc_ValueError : other, text, events::error_reason_name(error.reason()));
      raised.attr("_where") = nb::bytes(error.where().c_str());
      PyErr_SetObject(raised.type().ptr(), raised.ptr());
    }
  });
  module.attr("__version__") = CONCERTO_VERSION;
  nb::module_::import_("atexit").attr("register")(nb::cpp_function(&stop_and_await_work));

  nb::class_<SparseRows>(module, "SparseRows")
      .def(
          "__init__",
          [](SparseRows* self, Input<std::uint64_t, 1> offsets, Input<std::uint32_t, 1> columns, Input<float, 1> values,
             std::uint32_t column_count) {
            new (self) SparseRows{std::move(offsets), std::move(columns), std::move(values), column_count};
          },
          "offsets"_a, "columns"_a, "values"_a, "column_count"_a);

  nb::class_<Settings>(module, "Settings")
      .def(
          "__init__",
          [](Settings* self, double regularization, double alpha, std::uint32_t cg_steps, unsigned threads,
             bool use_gpu) {
            new (self) Settings{regularization, alpha, cg_steps, threads, use_gpu};
          },
          "regularization"_a, "alpha"_a, "cg_steps"_a, "threads"_a, "use_gpu"_a = false);

  module.def("alternate", &train_als, "by_user"_a, "users"_a, "items"_a, "settings"_a, "iterations"_a, "with_loss"_a,
             "with_factors"_a, "on_iteration"_a);
  module.def("mean_loss", &mean_loss, "by_user"_a, "users"_a, "items"_a, "settings"_a, nb::call_guard<GilRelease>());
  module.def(
      "solve_rows",
      [](const SparseRows& rows, const FactorArray& fixed, const Settings& settings) {
        return without_gil([&] { return solve_rows(rows, fixed, settings); }).release();
      },
      "rows"_a, "fixed"_a, "settings"_a);
  module.def(
      "rank",
      [](const FactorArray& queries, const FactorArray& candidates, std::uint32_t k,
         const std::optional<SparseRows>& exclude, const std::optional<Input<std::uint8_t, 1>>& is_listed, bool cosine,
         bool reverses_ties, unsigned threads) {
        TopKArrays ranked = without_gil([&] {
          return rank_candidates(queries, candidates, k, exclude, is_listed, cosine, reverses_ties, threads);
        });
        return nb::make_tuple(ranked.candidates.release(), ranked.scores.release());
      },
      "queries"_a, "candidates"_a, "k"_a, "exclude"_a.none(), "is_listed"_a.none(), "cosine"_a, "reverses_ties"_a,
      "threads"_a);
  bind_entries(module);
  bind_factorization(module);
  bind_tables(module);
  bind_training(module);
}

}  // namespace
}  // namespace concerto::python
