// Describes a `DialSetting` in text, and serializes a `DialChange`. The encoding has the numeric fields first, followed
// by the reason and the request name, each prefixed with its length.
#include "concerto/node/dial.hpp"

#include <cmath>
#include <span>

#include <fmt/format.h>

#include "concerto/base/little_endian.hpp"
#include "concerto/node/dial_history.hpp"

namespace concerto {
namespace {

std::string table_level_in_words(const TableLevel& table) {
  if (table.level == Level::kBounded) return fmt::format("bounded (max_lag {})", table.max_lag);
  return table.level == Level::kStrong ? "strong" : "eventual";
}

}  // namespace

std::string describe(const DialSetting& setting) {
  const std::string items = table_level_in_words(level_of_reads(setting, Side::kItems));
  const std::string users = table_level_in_words(level_of_reads(setting, Side::kUsers));
  return items == users ? items : fmt::format("items {}, users {}", items, users);
}

std::string encode_dial_change(const DialChange& change) {
  const DialWish& wish = change.wish;
  std::string bytes;
  append_numbers(bytes, change.sweep, change.seconds, change.skipped, change.offset, wish.cause);
  for (const TableLevel& table : wish.setting.levels) append_numbers(bytes, table.level, table.max_lag);
  for (const std::uint32_t steps : wish.setting.steps) append_numbers(bytes, steps);
  for (const std::string* text : {&wish.reason, &wish.request}) {
    append_numbers(bytes, static_cast<std::uint32_t>(text->size()));
    bytes += *text;
  }
  return bytes;
}

std::optional<DialChange> parse_dial_change(std::string_view bytes) {
  LittleEndianReader in(std::as_bytes(std::span(bytes)));
  DialChange change;
  DialWish& wish = change.wish;
  in.read(change.sweep, change.seconds, change.skipped, change.offset, wish.cause);
  for (TableLevel& table : wish.setting.levels) {
    in.read(table.level, table.max_lag);
    if (table.level > Level::kEventual) in.fail();
  }
  for (std::uint32_t& steps : wish.setting.steps) in.read(steps);
  for (std::string* text : {&wish.reason, &wish.request}) *text = in.text(in.number<std::uint32_t>());
  const bool is_possible = wish.cause <= DialCause::kAuto && std::isfinite(change.seconds) && change.skipped >= 0.0 &&
                           change.skipped <= change.sweep;
  if (!in.ok() || !in.rest().empty() || !is_possible) return std::nullopt;
  return change;
}

}  // namespace concerto
