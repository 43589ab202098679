// See pandas_index.hpp.
#include "data/table/pandas_index.hpp"

#include <algorithm>
#include <map>

#include "data/bytes/decoding/nested_values.hpp"
#include "data/text/lists.hpp"
#include "data/text/parse_number.hpp"

namespace concerto::data {

PandasIndex read_pandas_index(const storage::ParquetReader& file) {
  std::map<std::string, std::string> fields;
  for (const NestedValue& value : flatten_nested(file.metadata("pandas")).value_or(std::vector<NestedValue>()))
    fields[value.path] = value.text;
  const auto is_stored = [&file](std::string_view name) {
    return std::ranges::count(file.columns(), name, &storage::ParquetColumn::name) > 0;
  };
  PandasIndex index;
  if (ListSplitter names; names.split(fields[".index_columns"]) == ListKind::kFlat) {
    for (const std::string_view name : names.elements()) {
      if (is_stored(name)) index.columns.emplace_back(name);
    }
  }
  const auto number = [&fields](const std::string& key) {
    constexpr std::int64_t kFarthest = std::int64_t{1} << 60U;
    return std::clamp(parse_time(fields[".index_columns." + key]).value_or(0), -kFarthest, kFarthest);
  };
  const PandasIndex::Range range{fields[".index_columns.name"], number("start"), number("step")};
  if (range.step == 0 || is_stored(range.name)) return index;
  const std::int64_t length = (number("stop") - range.start + range.step - (range.step > 0 ? 1 : -1)) / range.step;
  if (std::cmp_equal(length, file.rows())) index.range = range;
  return index;
}

}  // namespace concerto::data
