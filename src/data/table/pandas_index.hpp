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
  std::vector<std::string> columns;  ///< The levels that are stored as columns.
  std::optional<Range> range;        ///< Evenly spaced integers are stored only in the metadata.
};

/// Ignores metadata that does not fit the file, as when another program has removed rows.
[[nodiscard]] PandasIndex read_pandas_index(const storage::ParquetReader& file);

}  // namespace concerto::data
