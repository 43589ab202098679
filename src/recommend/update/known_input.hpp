// Recognizes timed input that a model has already learned, so that a repeated export does not count twice.
#pragma once

#include <string>

#include "recommend/update/update.hpp"

namespace concerto {

/// Returns a digest that does not depend on the order of the lines. It is empty if they have no times, because the
/// same lines may then be new events.
[[nodiscard]] std::string digest_of_input(const RawRatings& lines);

/// Returns whether the model was trained or updated with the same lines, and they are to be skipped. Warns then, and
/// also if the model seems to have some of them.
[[nodiscard]] bool skips_known_input(const Model& model, const UpdateData& data, const std::string& digest,
                                     ThreadPool& pool, const Log& log);

}  // namespace concerto
