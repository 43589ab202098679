// Creates views of saved factors: a model that fits in memory, a model that is paged in from its files, or a
// checkpoint.
#pragma once

#include <cstdint>
#include <memory>

#include "model/model_reader.hpp"
#include "model/snapshot/snapshot.hpp"
#include "serve/views/row_cache.hpp"
#include "serve/views/view.hpp"

namespace concerto::serve {

/// Reads and verifies all factors of a model. If they need more than `cache_bytes` (0 means no limit), three quarters
/// of that memory hold a fixed subset of the items, the rest caches recently requested rows, and all other rows are
/// read from the files on demand.
///
/// `counts` must outlive the view. The view can answer all requests, but excludes no items until it is passed to
/// `make_filtered_view`. Throws Error{kOutOfMemory}, and the errors of `ModelReader` and `Catalog`.
[[nodiscard]] std::shared_ptr<const View> view_of_model(const std::shared_ptr<const ModelReader>& files,
                                                        std::uint64_t cache_bytes, CacheCounts& counts,
                                                        const ListRules& rules, const Log& log);

/// Returns a view that applies the list rules and shares everything else with `model`. `before` is an earlier catalog
/// of the same model and rules, or null. Large files that have not changed since `before` are not read again.
[[nodiscard]] std::shared_ptr<const View> make_filtered_view(std::shared_ptr<const View> model, const ListRules& rules,
                                                             const Log& log, const Catalog* before);

/// Loads the factors of a checkpoint into memory. Throws Error{kOutOfMemory}, and the errors of `load_snapshot`.
[[nodiscard]] std::shared_ptr<const View> view_of_snapshot(const Snapshot& snapshot,
                                                           std::shared_ptr<const Catalog> catalog);

}  // namespace concerto::serve
