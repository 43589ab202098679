// Parses a column selection from the command line, such as "user=userId,item=2".
#include <algorithm>
#include <array>
#include <utility>

#include <fmt/format.h>

#include "concerto/base/error.hpp"
#include "concerto/config/config.hpp"

#include "base/codec/split.hpp"

namespace concerto {

ColumnsConfig parse_columns(const std::string& text, const std::string& option) {
  static constexpr std::array<std::pair<std::string_view, std::string ColumnsConfig::*>, 5> kColumns = {
      {{"user", &ColumnsConfig::user},
       {"item", &ColumnsConfig::item},
       {"value", &ColumnsConfig::value},
       {"time", &ColumnsConfig::time},
       {"event", &ColumnsConfig::event}}};
  ColumnsConfig columns;
  for (const std::string_view one : split_at(text, ',')) {
    const std::size_t equals = std::min(one.find('='), one.size());
    const auto* const known = std::ranges::find(kColumns, one.substr(0, equals),
                                                &std::pair<std::string_view, std::string ColumnsConfig::*>::first);
    if (known == kColumns.end() || equals + 1 >= one.size()) {
      throw Error(ErrorCode::kBadInput,
                  "expected user=, item=, value=, time= or event=, each with a column name or number, such as "
                  "user=userId,item=2,value=3,time=4",
                  fmt::format("{} {}", option, text));
    }
    if (!(columns.*known->second).empty()) {
      throw Error(ErrorCode::kBadInput, fmt::format("the {} column is given twice", known->first),
                  fmt::format("{} {}", option, text));
    }
    columns.*known->second = std::string(one.substr(equals + 1));
  }
  return columns;
}

}  // namespace concerto
