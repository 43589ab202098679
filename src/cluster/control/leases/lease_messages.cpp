// Encodes and parses speed reports and lease orders (see lease_messages.hpp).
#include "concerto/node/lease_messages.hpp"

#include <cmath>

#include "concerto/base/little_endian.hpp"

namespace concerto {

std::vector<std::byte> encode_speed_report(const SpeedReport& report) {
  std::vector<std::byte> bytes;
  append_numbers(bytes, report.record, static_cast<std::uint8_t>(report.table), report.seconds,
                 static_cast<std::uint8_t>(report.is_estimate));
  return bytes;
}

std::optional<SpeedReport> parse_speed_report(std::span<const std::byte> bytes) {
  LittleEndianReader in(bytes);
  SpeedReport report;
  std::uint8_t table = 0;
  std::uint8_t is_estimate = 0;
  in.read(report.record, table, report.seconds, is_estimate);
  // Within these bounds, the quotient of two times cannot overflow.
  const bool is_time = report.seconds > 1e-12 && report.seconds < 1e12;
  if (!in.ok() || !in.rest().empty() || table > 1 || is_estimate > 1 || !is_time) return std::nullopt;
  report.table = static_cast<Side>(table);
  report.is_estimate = is_estimate != 0;
  return report;
}

std::string encode_lease_order(const LeaseOrder& order) {
  std::string bytes;
  append_numbers(bytes, order.sweep, order.seconds, static_cast<std::uint32_t>(order.moves.size()));
  for (const LeaseMove& move : order.moves) append_numbers(bytes, move.block, move.to);
  return bytes;
}

std::optional<LeaseOrder> parse_lease_order(std::string_view bytes) {
  LittleEndianReader in(std::as_bytes(std::span(bytes)));
  LeaseOrder order;
  std::uint32_t count = 0;
  in.read(order.sweep, order.seconds, count);
  while (in.ok() && order.moves.size() < count) {
    LeaseMove& move = order.moves.emplace_back();
    in.read(move.block, move.to);
  }
  if (!in.ok() || !in.rest().empty() || !std::isfinite(order.seconds)) return std::nullopt;
  return order;
}

}  // namespace concerto
