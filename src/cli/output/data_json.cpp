// Describes a data set as one line of JSON.
#include "cli/output/data_json.hpp"

#include <algorithm>
#include <numeric>

#include <fmt/format.h>

#include "base/json_text.hpp"

namespace concerto {
namespace {

std::string columns_json(const ColumnNames& columns, const ColumnNames& present) {
  std::string members;
  const auto append = [&](const char* name, const std::string& text, const std::string& column) {
    if (!column.empty()) members += fmt::format("{}\"{}\": {}", members.empty() ? "" : ", ", name, json_quote(text));
  };
  append("user", columns.user, present.user);
  append("item", columns.item, present.item);
  append(present.event.empty() ? "value" : "event", columns.value, present.value);
  append("time", columns.time, present.time);
  return fmt::format("{{{}}}", members);
}

std::string list_json(const std::vector<std::string>& texts) {
  std::string elements;
  for (const std::string& text : texts) elements += (elements.empty() ? "" : ", ") + json_quote(text);
  return fmt::format("[{}]", elements);
}

std::string ids_json(const IdMap& ids) {
  constexpr std::size_t kMostListed = 100;
  std::vector<std::string> texts;
  for (const RowIndex row : ids.row_order()) {
    if (texts.size() == kMostListed) break;
    if (ids.is_used(row)) texts.push_back(ids.text(row));
  }
  return list_json(texts);
}

std::string values_json(const CompressedRows& entries) {
  const auto [low, high] = std::minmax_element(entries.values.begin(), entries.values.end());
  const double sum = std::accumulate(entries.values.begin(), entries.values.end(), 0.0);
  return fmt::format(R"({{"min": {}, "max": {}, "mean": {}}})", *low, *high,
                     sum / static_cast<double>(entries.entries()));
}

}  // namespace

std::string data_to_json(const Dataset& data, const std::string& format, const ReadAs& read_as) {
  std::string json = fmt::format("{{\"format\": {}", json_quote(format));
  if (!read_as.separator.empty()) {
    json += fmt::format(R"(, "separator": {}, "header": {})", json_quote(read_as.separator), read_as.has_header);
  }
  if (!read_as.encoding.empty()) {
    json += fmt::format(R"(, "encoding": {}, "columns": {}, "ignored_columns": {}, "first": {})",
                        json_quote(read_as.encoding), columns_json(read_as.columns, read_as.columns),
                        list_json(read_as.ignored), columns_json(read_as.first, read_as.columns));
  }
  json +=
      fmt::format(R"(, "users": {}, "items": {}, "entries": {}, "user_ids": {}, "item_ids": {})", data.users().used(),
                  data.items().used(), data.entries(), ids_json(data.users()), ids_json(data.items()));
  if (data.has_values()) json += fmt::format(R"(, "values": {})", values_json(data.by_user()));
  return json + "}";
}

}  // namespace concerto
