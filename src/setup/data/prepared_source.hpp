// Checks the settings of a run against the decisions that were made when its data was prepared.
#pragma once

#include "concerto/base/log.hpp"

#include "setup/data/reading_rules.hpp"

namespace concerto {

/// Whether the run splits, weights or extends the interactions, so that they are read like a file instead of mapped.
[[nodiscard]] bool is_built_again(const DataConfig& data, const ReadingRules& rules);

/// Opens data.train. Throws Error{kBadInput} for a setting that needs information which the directory has not kept.
[[nodiscard]] Dataset::Opened open_prepared(const DataConfig& data, const ReadingRules& rules, ThreadPool& pool,
                                            const Log& log);

/// Throws the same error if `path` is a prepared directory whose duplicates were merged by another rule.
void require_same_merging(const std::filesystem::path& path, Duplicates wanted, bool uses_values, ThreadPool& pool);

}  // namespace concerto
