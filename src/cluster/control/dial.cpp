// Describes a `DialSetting` in text, and serializes a `DialChange`. The encoding has the numeric fields first, followed
// by the reason and the request name, each prefixed with its length.
#include "cluster/control/dial.hpp"

#include <cmath>
#include <utility>

#include <fmt/format.h>

#include "concerto/base/ids.hpp"

#include "base/codec/record.hpp"

namespace concerto {
namespace {

std::string format_table_level(const TableLevel& table) {
  if (table.level == Level::kBounded) return fmt::format("bounded (max_lag {})", table.max_lag);
  return table.level == Level::kStrong ? "strong" : "eventual";
}

constexpr auto kDialChangeCodec = make_codec<DialChange, RecordFormat::kBinary32>([](auto& fields, auto& change) {
  auto& wish = change.wish;
  fields(change.epoch, change.seconds, wish.cause);
  for (auto& table : wish.setting.levels) {
    fields(table.level, table.max_lag);
    fields.require(table.level <= Level::kEventual);
  }
  fields(wish.reason, wish.request);
  fields.require(wish.cause <= DialCause::kAuto && std::isfinite(change.seconds));
});

}  // namespace

std::string describe(const DialSetting& setting) {
  const std::string items = format_table_level(setting.levels[std::to_underlying(Side::kItems)]);
  const std::string users = format_table_level(setting.levels[std::to_underlying(Side::kUsers)]);
  return items == users ? items : fmt::format("items {}, users {}", items, users);
}

std::string encode_dial_change(const DialChange& change) {
  return kDialChangeCodec.encode_text(change);
}

std::optional<DialChange> parse_dial_change(std::string_view bytes) {
  return kDialChangeCodec.decode(bytes);
}

}  // namespace concerto
