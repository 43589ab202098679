// The index of a pandas frame, as the metadata of a Parquet file describes it.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "base/storage/arrow_module.hpp"

namespace concerto::data {

struct PandasIndex {
  struct Range {
    std::string name;
    std::int64_t start = 0;
    std::int64_t step = 1;
  };
  std::vector<std::string> columns;  ///< The names of the index levels that are stored as columns.
  std::optional<Range> range;        ///< An index of evenly spaced integers, which is stored only in the metadata.
};

/// Reads the index from the metadata of `file`. Ignores metadata that does not match the file, as happens if another
/// program has removed rows.
[[nodiscard]] PandasIndex read_pandas_index(const storage::ParquetReader& file);

}  // namespace concerto::data
