// The head of a message of the relaxed levels from arbitrary bytes. Whatever is accepted has fields that are safe to
// compute with, and survives being encoded again.
#include <cmath>
#include <cstddef>
#include <cstdint>
#include <cstdlib>
#include <memory>
#include <span>
#include <vector>

#include "concerto/base/ids.hpp"

#include "cluster/relaxed/piece.hpp"

namespace {

void must(bool holds) {
  if (!holds) std::abort();
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  const concerto::Payload body = std::make_shared<std::vector<std::byte>>(4);
  const auto parsed = concerto::parse_message(std::as_bytes(std::span(data, size)), body);
  if (!parsed) return 0;
  const auto& [message, run] = *parsed;
  for (const double value : {message.status.progress, message.status.stamp, message.status.echo})
    must(std::isfinite(value) && value >= 0.0);
  if (const auto& piece = message.piece) {
    must(piece->encoding <= concerto::RowEncoding::kChanges && piece->slot.kind <= concerto::RoundKind::kTally);
    must(piece->slot.side <= concerto::Side::kItems && piece->tally.share >= 0.0 && piece->tally.share <= 1.0);
  }
  const std::vector<std::byte> head = concerto::encode_head(message, run);
  const auto again = concerto::parse_message(head, body);
  must(head.size() == size && again && concerto::encode_head(again->first, again->second) == head);
  return 0;
}
