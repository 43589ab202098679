// Formats configuration values and their types for error messages.
#include "config/value.hpp"

#include <fmt/format.h>

#include "config/text.hpp"

namespace concerto::config {
namespace {

constexpr std::size_t kMaxShownBytes = 80;  // Longer strings are truncated to this many bytes.

}  // namespace

std::string type_name(const Value& value) {
  struct TypeNameVisitor {
    std::string operator()(bool) const { return "a boolean"; }
    std::string operator()(std::int64_t) const { return "an integer"; }
    std::string operator()(double) const { return "a number"; }
    std::string operator()(const std::string&) const { return "a string"; }
    std::string operator()(const UnsupportedValue& foreign) const { return foreign.type; }
    std::string operator()(const List&) const { return "a list"; }
    std::string operator()(const TableMark&) const { return "a table"; }
  };
  return std::visit(TypeNameVisitor{}, value);
}

std::string format_config_value(const Value& value) {
  if (const auto* flag = std::get_if<bool>(&value)) return *flag ? "true" : "false";
  if (const auto* integer = std::get_if<std::int64_t>(&value)) return fmt::format("{}", *integer);
  if (const auto* real = std::get_if<double>(&value)) {
    std::string text = fmt::format("{}", *real);
    return text.find_first_not_of("-0123456789") == std::string::npos ? text + ".0" : text;
  }
  if (const auto* text = std::get_if<std::string>(&value))
    return string_literal(text->size() > kMaxShownBytes ? text->substr(0, kMaxShownBytes) + "..." : *text);
  return {};
}

}  // namespace concerto::config
