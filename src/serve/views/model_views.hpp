// Views of what lies on a disk: a model in memory, a model that is larger than that, a snapshot.
#pragma once

#include <cstdint>
#include <memory>

#include "concerto/model/model_reader.hpp"
#include "concerto/model/snapshot.hpp"

#include "serve/views/row_cache.hpp"
#include "serve/views/view.hpp"

namespace concerto::serve {

/// Reads and verifies all factors. Where they take more than `cache_bytes` (0: no limit), three quarters of those hold
/// items, and the rest the rows that were asked for last; all else is read from the files when it is needed.
/// `counts` outlives the view. It is ready for all requests, but lists all items until it is given to `with_rules`.
/// Error{kOutOfMemory}, and those of ModelReader and Catalog.
[[nodiscard]] std::shared_ptr<const View> view_of_model(const std::shared_ptr<const ModelReader>& files,
                                                        std::uint64_t cache_bytes, CacheCounts& counts,
                                                        const ListRules& rules, const Log& log);

/// Applies the rules to a view of a model, and shares all else with it. `before` is as in Catalog::apply.
[[nodiscard]] std::shared_ptr<const View> with_rules(std::shared_ptr<const View> model, const ListRules& rules,
                                                     const Log& log, const Catalog* before);

/// In memory. The errors of load_snapshot; Error{kOutOfMemory}.
[[nodiscard]] std::shared_ptr<const View> view_of_snapshot(const Snapshot& snapshot,
                                                           std::shared_ptr<const Catalog> catalog);

}  // namespace concerto::serve
