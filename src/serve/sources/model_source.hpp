// A `Source` that serves a model directory and polls it for changes. A new model is loaded while the old one is still
// served, and requests that have already started finish with the old one.
#pragma once

#include <cstdint>
#include <filesystem>
#include <functional>
#include <memory>

#include "comm/audit_event.hpp"
#include "serve/sources/source.hpp"

namespace concerto::serve {

struct ModelSourceOptions {
  std::filesystem::path model;    ///< A path of the form MODEL or MODEL@VERSION.
  std::uint64_t cache_bytes = 0;  ///< The memory limit for factors, or 0 for no limit. See `view_of_model`.
  ListRules rules{};
  Log log{};
  AuditSink audit{};
  /// If it is set, it is called before a model is served, and throws Error to refuse it.
  std::function<void(const View&)> check{};
};

/// Loads the model and returns the source. Throws the errors of `view_of_model` and `model_folder`.
[[nodiscard]] std::unique_ptr<Source> make_model_source(ModelSourceOptions options);

}  // namespace concerto::serve
