// Recognizes timestamped input that a model has already learned, so that a repeated export does not count twice.
#pragma once

#include <string>

#include "recommend/update/update.hpp"

namespace concerto {

/// Returns a digest that does not depend on the order of the interactions. It is empty if they have no timestamps,
/// because identical interactions may then be new events.
[[nodiscard]] std::string digest_of_input(const RawRatings& lines);

/// Returns true, with a warning, if `data.added` should be skipped because the model was trained or updated with the
/// same interactions. Also warns if the model seems to have many of them. Returns false if `data.learns_again` is set.
[[nodiscard]] bool skips_known_input(const Model& model, const UpdateData& data, const std::string& digest,
                                     ThreadPool& pool, const Log& log);

}  // namespace concerto
