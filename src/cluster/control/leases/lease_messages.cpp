// Encodes and parses speed reports and lease orders (see lease_messages.hpp).
#include "cluster/control/leases/lease_messages.hpp"

#include <cmath>

#include "base/codec/record.hpp"

namespace concerto {
namespace {

constexpr auto kSpeedReportCodec = make_codec<SpeedReport>([](auto& fields, auto& report) {
  fields(report.record, report.table, report.seconds, report.is_estimate);
  // Within these bounds, the quotient of two times cannot overflow.
  fields.require(report.table <= Side::kItems && report.seconds > 1e-12 && report.seconds < 1e12);
});

constexpr auto kLeaseOrderCodec = make_codec<LeaseOrder, RecordFormat::kBinary32>([](auto& fields, auto& order) {
  fields(order.sweep, order.seconds);
  fields.each(order.moves, [&](auto& move) { fields(move.block, move.to); });
  fields.require(std::isfinite(order.seconds));
});

}  // namespace

std::vector<std::byte> encode_speed_report(const SpeedReport& report) {
  return kSpeedReportCodec.encode(report);
}

std::optional<SpeedReport> parse_speed_report(std::span<const std::byte> bytes) {
  return kSpeedReportCodec.decode(bytes);
}

std::string encode_lease_order(const LeaseOrder& order) {
  return kLeaseOrderCodec.encode_text(order);
}

std::optional<LeaseOrder> parse_lease_order(std::string_view bytes) {
  return kLeaseOrderCodec.decode(bytes);
}

}  // namespace concerto
