// Reads TOML with toml++ and flattens it. Limits on size and line length bound the depth of nesting, which toml++ walks
// recursively.
#include "config/toml/document.hpp"

#include <algorithm>
#include <optional>
#include <system_error>
#include <utility>

#include <fmt/format.h>
#include <toml++/toml.h>

#include "concerto/base/error.hpp"
#include "concerto/base/file.hpp"

#include "base/codec/split.hpp"
#include "io/storage/pipes.hpp"
#include "table/text/text_fields.hpp"

namespace concerto::config {
namespace {

constexpr std::size_t kMostLineBytes = 8192;

using data::trimmed;

/// Returns a key as it stands in a TOML file: bare where it may be, and otherwise quoted.
std::string key_text(std::string_view key) {
  const auto is_bare = [](char c) {
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') || c == '_' || c == '-';
  };
  return !key.empty() && std::ranges::all_of(key, is_bare) ? std::string(key) : toml_text(key);
}

/// Converts `levels` of nested lists and tables, and leaves deeper ones empty. Two levels suffice for a list of tables.
Json value_of(const toml::node& node, int levels = 2) {
  if (const toml::table* table = node.as_table()) {
    Json::object_t members;
    for (const auto& [key, member] : *table) {
      if (levels > 0) members.emplace_back(key_text(key.str()), value_of(member, levels - 1));
    }
    return members;
  }
  if (const toml::array* array = node.as_array()) {
    Json list = Json::array();
    for (const toml::node& element : *array) {
      if (levels > 0) list.push_back(value_of(element, levels - 1));
    }
    return list;
  }
  if (node.is_boolean()) return node.as_boolean()->get();
  if (node.is_integer()) return node.as_integer()->get();
  if (node.is_floating_point()) return node.as_floating_point()->get();
  if (node.is_string()) return node.as_string()->get();
  if (!node.is_date()) return nullptr;
  const toml::date date = node.as_date()->get();
  return fmt::format("{:04}-{:02}-{:02}", date.year, date.month, date.day);
}

/// Tables within tables are followed no deeper than this: no key lies so deep, and their outermost unknown is what
/// messages name.
constexpr int kDeepest = 4;

void flatten(const toml::table& table, const std::string& prefix, int depth, std::vector<Entry>& entries) {
  for (const auto& [key, node] : table) {
    const std::string part = key_text(key.str());
    const std::string name = prefix.empty() ? part : fmt::format("{}.{}", prefix, part);
    entries.push_back({name, value_of(node), {}, key.source().begin.line});
    const toml::table* inner = node.as_table();
    if (inner != nullptr && depth < kDeepest) flatten(*inner, name, depth + 1, entries);
  }
}

void check_size(std::string_view text, std::string_view name) {
  if (text.size() > kMostDocumentBytes) {
    throw Error(ErrorCode::kBadInput,
                fmt::format("the text has {} bytes, but a configuration may have at most 1 MiB", text.size()),
                std::string(name));
  }
  std::size_t number = 0;
  for (const std::string_view line : split_at(text, '\n')) {
    ++number;
    if (line.size() > kMostLineBytes) {
      throw Error(ErrorCode::kBadInput, fmt::format("the line is longer than {} bytes", kMostLineBytes),
                  fmt::format("{}:{}", name, number));
    }
  }
}

TableNode tree_of(const toml::table& table, std::string_view name, int depth) {
  TableNode tree{.members = {}, .where = fmt::format("{}:{}", name, table.source().begin.line)};
  for (const auto& [key, node] : table) {
    const std::uint32_t line = key.source().begin.line;
    TableNode::Member member{{key_text(key.str()), value_of(node), fmt::format("{}:{}", name, line), line}, {}};
    if (depth < kDeepest) {
      if (const toml::table* inner = node.as_table()) member.tables.push_back(tree_of(*inner, name, depth + 1));
      if (const toml::array* array = node.as_array(); array != nullptr && array->is_homogeneous<toml::table>()) {
        for (const toml::node& element : *array) {
          member.tables.push_back(tree_of(*element.as_table(), name, depth + 1));
        }
      }
    }
    tree.members.push_back(std::move(member));
  }
  std::stable_sort(tree.members.begin(), tree.members.end(),
                   [](const auto& a, const auto& b) { return a.line < b.line; });
  return tree;
}

/// Error{kBadInput} with file, line and column.
toml::table parse_document(std::string_view text, std::string_view name) {
  check_size(text, name);
  try {
    return toml::parse(text);
  } catch (const toml::parse_error& error) {
    const toml::source_position& at = error.source().begin;
    throw Error(ErrorCode::kBadInput, one_line(error.description()), fmt::format("{}:{}:{}", name, at.line, at.column));
  }
}

/// The value of an override as TOML reads it, or nothing where it is not TOML.
std::optional<toml::table> parse_value(std::string_view value) {
  try {
    toml::table table = toml::parse(fmt::format("value = {}", value));
    if (table.size() != 1) return std::nullopt;
    return table;
  } catch (const toml::parse_error&) {
    return std::nullopt;
  }
}

Json comma_list(std::string_view text) {
  Json list;
  for (const std::string_view element : split_at(text, ',')) list.push_back(trimmed(element));
  return list;
}

}  // namespace

std::vector<Entry> read_document(std::string_view text, std::string_view name) {
  std::vector<Entry> entries;
  flatten(parse_document(text, name), {}, 1, entries);
  std::stable_sort(entries.begin(), entries.end(), [](const Entry& a, const Entry& b) { return a.line < b.line; });
  for (Entry& entry : entries) entry.where = fmt::format("{}:{}", name, entry.line);
  return entries;
}

TableNode read_tables(std::string_view text, std::string_view name) {
  return tree_of(parse_document(text, name), name, 1);
}

std::string read_document_file(const std::filesystem::path& path, std::string_view what) {
  const std::string name = path.string();
  const std::filesystem::path file = storage::resolve_pipe(path);
  std::error_code error;
  const std::filesystem::file_status status = std::filesystem::status(file, error);
  if (!std::filesystem::exists(status)) {
    throw Error(ErrorCode::kBadInput, fmt::format("no such {} file", what), name);
  }
  if (std::filesystem::is_directory(status)) {
    throw Error(ErrorCode::kBadInput, fmt::format("expected a {} file, found a directory", what), name);
  }
  const std::uintmax_t bytes = std::filesystem::file_size(file, error);
  if (!error && bytes > kMostDocumentBytes) {
    throw Error(ErrorCode::kBadInput,
                fmt::format("the file has {} bytes, but a {} file may have at most 1 MiB", bytes, what), name);
  }
  return read_file(file);
}

std::string override_place(std::string_view text) {
  return fmt::format("--set {}", one_line(text));
}

std::string override_name(const std::string& text) {
  const std::string_view name = trimmed(std::string_view(text).substr(0, text.find('=')));
  if (!text.contains('=') || name.empty()) {
    throw Error(ErrorCode::kBadInput, "expected table.key=value, such as model.rank=128", override_place(text));
  }
  return one_line(name);
}

bool is_reset(const std::string& text) {
  return trimmed(std::string_view(text).substr(text.find('=') + 1)).empty();
}

std::vector<Entry> read_override(const std::string& text, BareWords bare_words) {
  const std::string where = override_place(text);
  check_size(text, where);
  const std::string_view written = trimmed(std::string_view(text).substr(text.find('=') + 1));
  Entry entry{override_name(text), written, where};
  const bool is_bare = written.find_first_of("\"'[{") != 0;
  if (is_bare && bare_words == BareWords::kList) entry.value = comma_list(written);
  if (is_bare && bare_words != BareWords::kValue) return {entry};
  const std::optional<toml::table> table = parse_value(written);
  if (!table && !is_bare) throw Error(ErrorCode::kBadInput, "the value is not valid TOML", where);
  if (!table || value_of(*table->get("value")).is_null()) return {entry};
  const toml::node& node = *table->get("value");
  entry.value = value_of(node);
  std::vector<Entry> entries{entry};
  if (const toml::table* inner = node.as_table()) flatten(*inner, entry.name, 2, entries);
  for (Entry& one : entries) one.where = where;
  return entries;
}

}  // namespace concerto::config
