// Packs and unpacks tallies (see tallies.hpp).
#include "cluster/sync/tallies.hpp"

#include <algorithm>
#include <memory>

#include "base/codec/record.hpp"

namespace concerto {
namespace {

/// Returns false if `part` is not of the size that the blocks of `owner` have.
bool fill_blocks(const Exchange& sums, Rank owner, std::span<const std::byte> part) {
  for (const GatherBlock& block : sums.blocks) {
    if (block.owner != owner) continue;
    if (part.size() < block.bytes) return false;
    std::ranges::copy(part.first(block.bytes), sums.buffer.subspan(block.offset).begin());
    part = part.subspan(block.bytes);
  }
  return part.empty();
}

}  // namespace

std::vector<Piece> make_tallies(TrainingRun& run, bool has_untrained_rows, const Exchange& sums,
                                std::span<const EpochBlock> replicated, std::span<const Rank> successors) {
  const ShardedOptions& sharding = run.sharding;
  std::vector<std::byte> own;
  for (const GatherBlock& block : sums.blocks) {
    if (block.owner == sharding.rank) own.append_range(sums.buffer.subspan(block.offset, block.bytes));
  }
  RecordEncoder fields;
  fields(has_untrained_rows, own);
  std::vector pieces(sharding.ranks,
                     Piece{std::make_shared<const std::vector<std::byte>>(RecordEncoder(fields).bytes())});
  if (replicated.empty()) return pieces;
  const RowStore& home = run.home().store;
  const Payload with_replicas =
      run.holdings->save_behind(std::move(fields).bytes(), replicated, home.factors(), home.rates());
  for (const Rank distance : successors) pieces[(sharding.rank + distance) % sharding.ranks].payload = with_replicas;
  return pieces;
}

void ReceivedTallies::take(TrainingRun& run, std::span<const Piece> pieces) {
  last_.resize(run.sharding.ranks);
  for (Received& one : last_) one.is_current = false;
  for (const Piece& piece : pieces) {
    if (piece.slot.kind != RoundKind::kTally) continue;
    RecordDecoder fields(*piece.payload);
    Received& received = last_[piece.sender];
    std::span<const std::byte> part;
    fields.read_trusted(received.has_untrained_rows, part);
    received.part.assign_range(part);
    received.is_current = piece.is_current;
    if (fields.is_at_end()) continue;
    run.holdings->adopt(blocks_of_owner(run.plan, run.sharding.home, piece.sender, piece.epoch), piece.payload,
                        piece.bytes() - fields.rest().size());
  }
}

bool ReceivedTallies::complete(const TrainingRun& run, const Exchange& sums) const {
  // With replicas, each worker adds the squared scores of the present factors, which older parts would not offset.
  const bool do_parts_last = run.has_mirrors() || !run.objective.needs_gram();
  for (Rank rank = 0; rank < last_.size(); ++rank) {
    const Received& received = last_[rank];
    const bool may_be_old = do_parts_last && rank != run.sharding.rank;
    if (!received.is_current && !may_be_old) return false;
    if (received.part.empty() || !fill_blocks(sums, rank, received.part)) return false;
  }
  return true;
}

bool ReceivedTallies::has_untrained_rows() const noexcept {
  return std::ranges::contains(last_, true, &Received::has_untrained_rows);
}

}  // namespace concerto
