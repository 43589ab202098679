// See cells.hpp.
#include "data/features/cells.hpp"

#include <algorithm>

#include "data/text/values.hpp"

namespace concerto {

std::optional<float> number_in_cell(std::string_view cell) {
  const data::ParsedFloat parsed = data::parse_value(cell, data::DecimalMark::kEither);
  if (parsed.kind == data::NumberKind::kFinite) return parsed.value;
  const std::optional<bool> flag = cell.size() > 1 ? data::parse_boolean(cell) : std::nullopt;  // "F" may be a sex.
  return flag ? std::optional(*flag ? 1.0F : 0.0F) : std::nullopt;
}

const data::Fields& CellSplitter::split(std::string_view cell, char separator) {
  had_brackets_ = cell.find_first_of("[{") == 0 && lists_.split(cell) == data::ListKind::kFlat;
  if (had_brackets_) return lists_.elements();
  elements_.clear();
  for (std::size_t begin = 0; begin < cell.size();) {
    const std::size_t end = separator == '\0' ? cell.size() : std::min(cell.find(separator, begin), cell.size());
    if (end > begin) elements_.push_back(cell.substr(begin, end - begin));
    begin = end + 1;
  }
  return elements_;
}

}  // namespace concerto
