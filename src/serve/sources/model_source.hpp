// A model directory as a source. It is looked at each second; a model that takes its place is loaded beside the one
// that is served, and requests that have begun end with the old one.
#pragma once

#include <cstdint>
#include <filesystem>
#include <memory>

#include "concerto/comm/audit_event.hpp"

#include "serve/sources/source.hpp"

namespace concerto::serve {

struct ModelSourceOptions {
  std::filesystem::path model;    ///< MODEL or MODEL@VERSION
  std::uint64_t cache_bytes = 0;  ///< as at view_of_model
  ListRules rules{};
  Log log{};
  AuditSink audit{};
};

/// Returns with the first model loaded. The errors of view_of_model and model_folder.
[[nodiscard]] std::unique_ptr<Source> make_model_source(ModelSourceOptions options);

}  // namespace concerto::serve
