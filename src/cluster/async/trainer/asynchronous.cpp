// States and deltas of a rank (see asynchronous.hpp).
#include "cluster/async/trainer/asynchronous.hpp"

#include <algorithm>
#include <cstring>
#include <mutex>
#include <utility>

#include "base/check.hpp"
#include "base/checksum.hpp"
#include "cluster/async/trainer/asynchronous_impl.hpp"
#include "train/start.hpp"

namespace concerto {
namespace {

std::vector<EntryIndex> counts_of(const RowLengths& lengths) {
  std::vector<EntryIndex> counts(lengths.rows);
  for (RowIndex r = 0; r < lengths.rows; ++r) counts[r] = lengths.count(r);
  return counts;
}

using Floats = std::vector<float>;

template <class Value>
SharedPayload share(std::vector<Value> values) {
  const auto owner = std::make_shared<const std::vector<Value>>(std::move(values));
  return {std::as_bytes(std::span(*owner)), owner};
}

void add(const Floats& from, std::span<float> to) {
  CONCERTO_CHECK(from.size() == to.size(), "a delta is as long as its block");
  for (std::size_t i = 0; i < from.size(); ++i) to[i] += from[i];
}

/// Over the first `values` of each row's `floats`.
BlockMove move_between(const Floats& before, const Floats& after, std::size_t values, std::size_t floats) {
  const auto [distance, norm] = distance_and_norm(before, after, values, floats);
  return {distance, norm};
}

}  // namespace

AsynchronousTrainer::Impl::Impl(Backend& backend, const Dataset& data, const TrainOptions& options,
                                const std::optional<WarmStart>& warm_start, const BlockPlan& plan,
                                const std::optional<std::vector<RowRange>>& own_users)
    : backend_(backend),
      data_(data),
      options_(options),
      plan_(plan),
      quantized_(options.rank, options.objective.biases),
      blocks_(plan.rows.size()),
      starts_warm_(warm_start || options.is_warm) {
  check_options(options);
  for (const Side side : {Side::kUsers, Side::kItems}) {
    MatrixData& mine = sides_[index(side)];
    const RowLengths lengths = data.lengths(side);
    mine.states = std::make_unique<BlockStates>(backend, plan, side, lengths.rows, options);
    mine.entries = data.rows(side, {});
    mine.priors = std::make_shared<RowPriors>(
        data, side, options, [this, side]() -> const FactorTable& { return states(side).store().factors(); });
    mine.priors->use_backend(backend, [&store = mine.states->store()] {
      return RowPriors::BackendRows{store.buffer(), store.local_indices()};
    });
    if (uses_sgd()) mine.counts = counts_of(lengths);
    set_initial_state(
        side,
        {start_values(options, side, lengths, warm_start, side == Side::kUsers ? own_users : std::nullopt), {}, {}});
  }
  data.drop_pages();
}

void AsynchronousTrainer::Impl::resume(TrainingState state) {
  epochs_before_ = state.course.epoch;
  for (const Side side : {Side::kUsers, Side::kItems}) set_initial_state(side, std::move(state.of(side)));
}

void AsynchronousTrainer::Impl::set_initial_state(Side side, TableState state) {
  BlockStates& table = states(side);
  table.assign(std::move(state));
  for (const BlockId b : table.blocks()) {
    blocks_[b].is_rounded = is_to_be_rounded(b, plan_.precision == Precision::kInt16AfterStart);
    if (!blocks_[b].is_rounded) continue;
    Floats rows = table.read(b);
    quantized_.round(rows);
    table.write(b, std::move(rows));
  }
}

bool AsynchronousTrainer::Impl::is_to_be_rounded(BlockId block, bool is_exact_wanted) const noexcept {
  if (plan_.precision == Precision::kFp32 || plan_.precision == Precision::kInt8Changes) return false;
  return !is_exact_wanted || fp32_bytes(block) > plan_.most_payload_bytes;
}

Floats AsynchronousTrainer::Impl::view_with_deltas(BlockId block, const Replicator& replicator) const {
  Floats view = states_of(block).read(block);
  if (replicator.shows_sealed(block)) add(blocks_[block].sealed, view);
  if (replicator.has_open(block)) add(blocks_[block].open, view);
  return view;
}

Floats AsynchronousTrainer::Impl::unpack(BlockId block, std::span<const std::byte> payload) const {
  Floats rows(fp32_bytes(block) / sizeof(float));
  if (payload.size() == fp32_bytes(block)) {
    std::memcpy(rows.data(), payload.data(), payload.size());
  } else if (payload.size() == plan_.blocks[block].bytes) {
    quantized_.unpack(payload, rows);
  } else {
    rows.clear();
  }
  return rows;
}

void AsynchronousTrainer::Impl::encode(BlockId block, bool is_of_step) {
  BlockStates& table = states_of(block);
  const Floats before = table.read(block);
  Floats made = table.lent_rows(block);
  const bool is_change = plan_.precision == Precision::kInt8Changes && is_of_step;
  const bool is_exact = !is_change && !is_to_be_rounded(block, is_strong_);
  std::vector<std::byte> encoded(is_exact ? 0 : plan_.blocks[block].bytes);
  if (is_change) {
    changes_.encode(before, made, encoded);
    made = before;
    changes_.apply(encoded, made);
  } else if (!is_exact) {
    quantized_.pack(made, encoded);
    quantized_.unpack(encoded, made);
  }
  if (!is_exact || !is_of_step) table.overwrite_lent_rows(block, made);
  blocks_[block].rounded_move = move_between(before, made, row_values(), state_row_floats(options_));
  blocks_[block].encoded = is_exact ? share(std::move(made)) : share(std::move(encoded));
}

void AsynchronousTrainer::Impl::publish(BlockId block, const Version& version, bool is_in_backend) {
  BlockStates& table = states_of(block);
  if (uses_sgd() && is_in_backend) {  // own users, which steps leave there
    if (!table.store().is_shared()) {
      const std::scoped_lock lock(inspecting_);
      if (device_of(backend_) != nullptr) return table.commit_lent_from_device(block);
      download(Side::kUsers, std::span(&block, 1));
    }
    return table.commit_lent(block);
  }
  Block& mine = blocks_[block];
  if (is_in_backend && !mine.rounded.empty()) {
    mine.is_rounded = true;
    mine.move = mine.rounded_move;
    return table.write_packed(block, std::exchange(mine.rounded, {}), true);
  }
  if (!is_in_backend) encode(block, false);
  mine.is_rounded = is_to_be_rounded(block, is_strong_);
  mine.move = mine.rounded_move;
  if (plan_.precision == Precision::kInt8Changes && is_in_backend) {
    mine.change = std::exchange(mine.encoded, {});
    mine.changed_to = version;
  } else {
    payload_ = {block, std::exchange(mine.encoded, {})};
  }
  table.commit_lent(block);
}

bool AsynchronousTrainer::Impl::install_payload(BlockId block, std::span<const std::byte> payload) {
  const bool is_exact = payload.size() == fp32_bytes(block);
  if (!is_exact && payload.size() != plan_.blocks[block].bytes) return false;
  blocks_[block].change = {};
  if (!is_exact && plan_.precision == Precision::kInt8Changes) {
    states_of(block).decode_into(block, payload, std::bind_front(&RowDeltaCodec::apply, &changes_));
  } else {
    blocks_[block].is_rounded = !is_exact;
    states_of(block).write_packed(block, payload, false);
  }
  return true;
}

/// Merges a contribution. Ranks that have not seen each other's correct the same errors, so that the sum of what many
/// do goes too far, from round to round farther: where ranks that a slow one holds up all follow right behind it, sgd
/// diverges. Two at a time do no harm (ml-1m, f = 64, 4 ranks: halving the second costs 0.05 % of RMSE), so the share
/// of a contribution is one over the unseen, if there is more than one. Squares for adaptive rates are what they are.
void AsynchronousTrainer::Impl::merge(const ReplicaEffect& effect, Floats delta) {
  BlockStates& table = states_of(effect.block);
  const Floats before = table.read(effect.block);
  const std::size_t values = row_values();
  const std::size_t floats = state_row_floats(options_);
  if (effect.unseen > 1) {
    const float share = 1.0F / static_cast<float>(effect.unseen);
    for (std::size_t row = 0; row < delta.size(); row += floats) {
      for (float& value : std::span(delta).subspan(row, values)) value *= share;
    }
  }
  Floats after = std::move(delta);
  add(before, after);
  // Each worker has kept its own copy non-negative, but the sum of their changes can still go below zero.
  for (std::size_t row = 0; options_.nonnegative && row < after.size(); row += floats) {
    for (float& value : std::span(after).subspan(row, options_.rank)) value = std::max(value, 0.0F);
  }
  blocks_[effect.block].move = move_between(before, after, values, floats);
  table.write(effect.block, std::move(after));
}

bool AsynchronousTrainer::Impl::perform(const ReplicaEffect& effect, std::span<const std::byte> payload) {
  using Kind = ReplicaEffectKind;
  const BlockId b = effect.block;
  Block& mine = blocks_[b];
  if (payload_.block == b) payload_.block.reset();
  if (effect.kind == Kind::kInstall) return install_payload(b, payload);
  const bool has_rows = effect.kind == Kind::kMergeReceived;
  Floats received = has_rows ? unpack(b, payload) : Floats();
  if (has_rows && received.empty()) return false;
  switch (effect.kind) {
    case Kind::kReplace:
    case Kind::kRecover:
      publish(b, effect.message.version, effect.kind == Kind::kReplace);
      break;
    case Kind::kMergeReceived:
      merge(effect, std::move(received));
      break;
    case Kind::kMergeWritten:
      merge(effect, std::exchange(mine.written, {}));
      break;
    case Kind::kMergeSealed:
      merge(effect, std::exchange(mine.sealed, {}));
      break;
    case Kind::kMergeOpen:
      merge(effect, std::exchange(mine.open, {}));
      break;
    case Kind::kAddToOpen:
      if (!mine.open.empty()) add(mine.open, mine.written);
      mine.open = std::exchange(mine.written, {});
      break;
    case Kind::kSeal:
      mine.sealed = std::exchange(mine.open, {});
      break;
    case Kind::kDropSealed:
      mine.sealed = Floats();
      break;
    default:
      break;
  }
  return true;
}

SharedPayload AsynchronousTrainer::Impl::state_to_send(BlockId block) const {
  if (const BlockStates::SharedBytes packed = states_of(block).read_packed(block)) return {*packed, packed};
  Floats exact = states_of(block).read(block);
  if (!blocks_[block].is_rounded) return share(std::move(exact));
  std::vector<std::byte> packed(plan_.blocks[block].bytes);
  quantized_.pack(exact, packed);
  return share(std::move(packed));
}

SharedPayload AsynchronousTrainer::Impl::shared_payload(const ReplicaMessage& message, const Version& held) {
  const BlockId b = message.block;
  if (message.kind == ReplicaMessageKind::kDelta) return share(blocks_[b].sealed);
  if (message.kind != ReplicaMessageKind::kPut && message.kind != ReplicaMessageKind::kState) return {};
  // A replica never returns to an older version, so the receiver either has `held` or ignores this message.
  const bool has_base = Version{held.term, held.serial + 1} == message.version && !message.is_forced;
  if (has_base && blocks_[b].changed_to == message.version && blocks_[b].change.owner) return blocks_[b].change;
  if (std::exchange(payload_.block, b) != b) payload_.state = state_to_send(b);
  return payload_.state;
}

std::span<const std::byte> AsynchronousTrainer::Impl::payload(const ReplicaMessage& message) {
  if (message.kind == ReplicaMessageKind::kDelta) return std::as_bytes(std::span(blocks_[message.block].sealed));
  return shared_payload(message).bytes;  // `payload_` keeps them.
}

std::uint64_t AsynchronousTrainer::Impl::digest(BlockId block) const {
  const Floats state = states_of(block).read(block);
  return checksum(std::as_bytes(std::span(state)));
}

void AsynchronousTrainer::Impl::read_row(BlockId home, RowIndex row, std::span<float> to) const {
  const Side side = plan_.blocks[home].table;
  states(side).read_row(plan_.has_row(home, row) ? home : plan_.block_of(side, row), row, to);
}

void AsynchronousTrainer::Impl::copy_row(BlockId block, RowIndex row, std::span<float> to) const {
  CONCERTO_CHECK(to.size() == row_values(), "room for a row");
  read_row(block, row, to);
}

Floats AsynchronousTrainer::Impl::stored_rows(BlockId block) const {
  const RowRange rows = plan_.rows[block];
  if (rows.size() == plan_.row_count(block)) return states_of(block).read(block);
  const std::size_t floats = state_row_floats(options_);
  Floats stored(rows.size() * floats);
  for (RowIndex r = rows.begin; r < rows.end; ++r) {
    read_row(block, r, std::span(stored).subspan((r - rows.begin) * floats, floats));
  }
  return stored;
}

const FactorTable& AsynchronousTrainer::Impl::table(Side side) {
  BlockStates& from = states(side);
  FactorTable& shown = sides_[index(side)].returned_table;
  if (shown.rows() == 0) shown = FactorTable(from.store().factors().shape());
  Floats values(row_values());
  for (const BlockId b : from.blocks()) {
    for (const RowRange rows : plan_.pieces(b)) {
      for (RowIndex r = rows.begin; r < rows.end; ++r) {
        from.read_row(b, r, values);
        std::copy_n(values.begin(), options_.rank, shown.row(r).begin());
        if (options_.objective.biases) shown.biases()[r] = values.back();
      }
    }
  }
  return shown;
}

TableState AsynchronousTrainer::Impl::release(Side side) {
  own({});
  active_sweep_ = {};
  sides_[index(side)].priors.reset();  // The trainer that concludes the run needs its memory on a GPU.
  BlockStates& table = states(side);
  for (const BlockId b : table.lent_blocks()) table.discard_lent(b);
  table.apply_pending_states();
  return table.release();
}

AsynchronousTrainer::AsynchronousTrainer(Backend& backend, const Dataset& data, const TrainOptions& options,
                                         const std::optional<WarmStart>& warm_start, const BlockPlan& plan,
                                         const std::optional<std::vector<RowRange>>& own_users)
    : impl_(std::make_unique<Impl>(backend, data, options, warm_start, plan, own_users)) {}
AsynchronousTrainer::~AsynchronousTrainer() = default;
void AsynchronousTrainer::resume(TrainingState state) {
  impl_->resume(std::move(state));
}
void AsynchronousTrainer::own(std::span<const BlockId> blocks) {
  impl_->own(blocks);
}
void AsynchronousTrainer::prepare(const BlockStep& step, const Replicator& replicator, Level level) {
  impl_->prepare(step, replicator, level);
}
void AsynchronousTrainer::inspect(std::span<const BlockId> blocks, Freshness freshness, bool reads_host_users,
                                  const std::function<void(const InspectedTables&)>& look) {
  impl_->inspect(blocks, freshness, reads_host_users, look);
}
void AsynchronousTrainer::resume_after(std::uint32_t epochs) noexcept {
  impl_->resume_after(epochs);
}
void AsynchronousTrainer::load(const BlockStep& step) {
  impl_->load(step);
}
Recovery AsynchronousTrainer::recover(const BlockStep& step, const TrainingState* snapshot) {
  return impl_->recover(step, snapshot);
}
void AsynchronousTrainer::run(const BlockStep& step) {
  impl_->run(step);
}
std::vector<std::byte> AsynchronousTrainer::gram_part(const BlockStep& step) const {
  return step.ends_half_sweep && !impl_->own_gram_part().blocks.empty() ? impl_->own_gram_part().encode()
                                                                        : std::vector<std::byte>();
}
bool AsynchronousTrainer::take_gram_part(Rank from, std::span<const std::byte> part) {
  return impl_->gram_parts().add_received(from, part);
}
bool AsynchronousTrainer::perform(const ReplicaEffect& effect, std::span<const std::byte> payload) {
  return impl_->perform(effect, payload);
}
std::span<const std::byte> AsynchronousTrainer::payload(const ReplicaMessage& message) {
  return impl_->payload(message);
}
SharedPayload AsynchronousTrainer::shared_payload(const ReplicaMessage& message, const Version& held) {
  return impl_->shared_payload(message, held);
}
std::vector<float> AsynchronousTrainer::copy_state(BlockId block) const {
  return impl_->copy_state(block);
}
std::uint64_t AsynchronousTrainer::digest(BlockId block) const {
  return impl_->digest(block);
}
void AsynchronousTrainer::copy_row(BlockId block, RowIndex row, std::span<float> to) const {
  impl_->copy_row(block, row, to);
}
std::size_t AsynchronousTrainer::row_values() const noexcept {
  return impl_->row_values();
}
const FactorTable& AsynchronousTrainer::table(Side side) {
  return impl_->table(side);
}
TableState AsynchronousTrainer::release(Side side) {
  return impl_->release(side);
}
BlockMove AsynchronousTrainer::last_move(BlockId block) const noexcept {
  return impl_->last_move(block);
}
std::vector<float> AsynchronousTrainer::stored_rows(BlockId block) const {
  return impl_->stored_rows(block);
}

}  // namespace concerto
