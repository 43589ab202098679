// The lines that a model was given, as they were read. An update needs them where the merged value of a pair does not
// tell what more lines make of it (see `DataSpec::needs_lines`).
#pragma once

#include <cstdint>
#include <functional>
#include <span>
#include <string>
#include <vector>

#include "table/reader.hpp"

namespace concerto {

/// No line is filtered, capped, merged or held out. All times are in ticks (see `data::to_ticks`).
struct InputLines {
  InputLines() = default;
  InputLines(CompressedMatrix matrix, std::vector<std::int64_t> ticks, RawRatings without_rows = {});

  /// Drops those of `others` that have an id for which `is_kept` returns false.
  void keep_others(const std::function<bool(Side, const std::string&)>& is_kept);

  /// An entry for each line whose user and item have rows.
  SharedRows by_user;
  std::span<const std::int64_t> times;  ///< One for each entry, or none. `by_user` keeps them alive.
  RawRatings others;                    ///< The lines of the training data whose user or item had no row.
};

}  // namespace concerto
