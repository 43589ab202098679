// Scores the recommendations of another system, on the same users and by the same rules as a model's.
#pragma once

#include <filesystem>

#include "concerto/model/model.hpp"

#include "load/entry_files.hpp"
#include "train/metrics/metrics.hpp"

namespace concerto {

/// Reads a file whose lines have a user, an item and optionally a rank or a score. `rules` are the reading rules of the
/// model's other files.
[[nodiscard]] RawRatings read_external_lists(const std::filesystem::path& path, FileRules rules, ThreadPool& pool);

/// Evaluates `lists` on `test`. Their values are taken as ranks if they are whole numbers that count up from 0 or 1 for
/// most users, and as scores otherwise. Without values, the order of the lines is used. An item that the model does not
/// know can be a hit if `test` has its id. Throws Error{kBadInput} if no evaluated user has a list, or if no list has
/// an item that the model knows.
[[nodiscard]] MetricValues evaluate_external_lists(const RawRatings& lists, const Model& model, const HeldOut& test,
                                                   const CompressedRows& excluded, const std::vector<Metric>& metrics,
                                                   ThreadPool& pool, const Log& log);

}  // namespace concerto
