// See block_states.hpp.
#include "cluster/async/trainer/block_states.hpp"

#include <algorithm>
#include <cstring>
#include <iterator>
#include <utility>

#include "base/check.hpp"

namespace concerto {

BlockStates::BlockStates(Backend& backend, const BlockPlan& plan, Side side, RowIndex rows, const TrainOptions& options)
    : plan_(plan),
      side_(side),
      device_(device_of(backend)),
      quantized_(options.rank, options.objective.biases),
      store_(backend, {rows, options.rank, options.objective.biases}, options.traits().has_row_rates),
      row_floats_(state_row_floats(options)),
      blocks_(plan.blocks.size()) {
  for (BlockId b = 0; b < plan.blocks.size(); ++b) {
    if (plan.blocks[b].table == side) ids_.push_back(b);
  }
}

void BlockStates::assign(TableState state) {
  const std::scoped_lock lock(mutex_);
  store_.assign(std::move(state.factors), state.rates);
  std::ranges::fill(blocks_, Block{});
}

TableState BlockStates::release() {
  decode(ids_);
  TableState state{std::move(store_.factors()), {store_.rates().begin(), store_.rates().end()}, {}};
  store_ = {};
  return state;
}

BlockStates::Floats BlockStates::gather(BlockId block) const {
  Floats state(plan_.row_count(block) * row_floats_);
  float* next = state.data();
  for (const RowRange rows : plan_.pieces(block)) next = pack_rows(store_.factors(), store_.rates(), rows, next);
  return state;
}

void BlockStates::fill_rows(BlockId block, const Floats& from) {
  const float* next = from.data();
  for (const RowRange rows : plan_.pieces(block)) next = unpack_rows(next, rows, store_.factors(), store_.rates());
}

void BlockStates::expand_rows(std::span<const std::byte> packed, std::span<float> rows) const {
  if (packed.size() != rows.size_bytes()) return quantized_.unpack(packed, rows);
  std::memcpy(rows.data(), packed.data(), packed.size());
}

BlockStates::Floats BlockStates::expand(BlockId block, std::span<const std::byte> packed) const {
  Floats state(plan_.row_count(block) * row_floats_);
  expand_rows(packed, state);
  return state;
}

std::vector<RowRun> BlockStates::row_runs(BlockId block) const {
  std::vector<RowRun> runs;
  store_.add_runs(plan_.pieces(block), 0, runs);
  return runs;
}

void BlockStates::decode_locked(BlockId block) {
  Block& mine = blocks_[block];
  if (!mine.packed || mine.is_lent || std::exchange(mine.is_decoded, true)) return;
  fill_rows(block, expand(block, *mine.packed));
}

void BlockStates::decode(std::span<const BlockId> blocks) {
  const std::scoped_lock lock(mutex_);
  for (const BlockId b : blocks) decode_locked(b);
}

void BlockStates::apply_pending_packed(Block& mine) {
  if (!std::exchange(mine.is_pending, false)) return;
  mine.needs_upload = true;
  ++changes_;
}

void BlockStates::decode_into(BlockId block, std::span<const std::byte> encoded,
                              const std::function<void(std::span<const std::byte>, std::span<float>)>& decode) {
  std::unique_lock lock(mutex_);
  Block& mine = blocks_[block];
  if (is_frozen_ || mine.is_lent || mine.packed || !mine.apart.empty() || row_floats_ != store_.shape().rank) {
    lock.unlock();
    Floats state = read(block);
    decode(encoded, state);
    return write(block, std::move(state));
  }
  FactorTable& table = store_.factors();
  const std::size_t row_bytes = encoded.size() / plan_.row_count(block);
  for (const RowRange rows : plan_.pieces(block)) {
    const RowIndex run = table.stride() == table.rank() ? rows.size() : 1;  // Decode row by row if the rows are padded.
    for (RowIndex row = rows.begin; row < rows.end; row += run, encoded = encoded.subspan(run * row_bytes))
      decode(encoded.first(run * row_bytes), {table.row(row).data(), run * row_floats_});
  }
  mine.needs_upload = true;
  ++changes_;
}

void BlockStates::write_packed(BlockId block, std::span<const std::byte> state, bool is_in_backend) {
  if (!is_in_backend && (device_ == nullptr || side_ == Side::kItems)) {
    if (row_floats_ != store_.shape().rank) return write(block, expand(block, state));
    return decode_into(block, state, std::bind_front(&BlockStates::expand_rows, this));
  }
  const auto copy = std::make_shared<Bytes>(state.size());
  std::ranges::copy(state, copy->begin());
  store_packed(block, copy, is_in_backend);
}

void BlockStates::commit_lent_from_device(BlockId block) {
  if (const std::scoped_lock lock(mutex_); !blocks_[block].is_lent) return;
  const std::size_t floats = plan_.row_count(block) * row_floats_;
  const auto rows = device_->allocate(floats, "the rows of a block");
  const auto state = std::make_shared<Bytes>(floats * sizeof(float));
  store_.pack(row_runs(block), rows->floats().data());
  device_->begin_download(rows->floats().data(), {reinterpret_cast<float*>(state->data()), floats});
  device_->finish();
  store_packed(block, state, true);
}

void BlockStates::store_packed(BlockId block, SharedBytes state, bool is_in_backend) {
  const std::scoped_lock lock(mutex_);
  Block& mine = blocks_[block];
  mine.apart = Floats();
  mine.packed = std::move(state);
  mine.is_decoded = false;
  mine.is_superseded = true;
  mine.is_pending = !is_in_backend;
  if (is_in_backend) mine.is_lent = mine.needs_upload = false;
  if (!mine.is_lent && !is_frozen_) apply_pending_packed(mine);
  if (side_ == Side::kUsers) return;
  decode_locked(block);  // Item blocks are decoded at once, because evaluation reads all items on the host.
  mine.packed.reset();
}

BlockStates::SharedBytes BlockStates::read_packed(BlockId block) const {
  const std::scoped_lock lock(mutex_);
  return blocks_[block].packed;
}

void BlockStates::scatter(BlockId block, const Floats& from) {
  fill_rows(block, from);
  blocks_[block].needs_upload = true;
  ++changes_;
}

BlockStates::Floats BlockStates::read(BlockId block) const {
  const std::scoped_lock lock(mutex_);
  if (blocks_[block].packed) return expand(block, *blocks_[block].packed);
  if (blocks_[block].apart.empty()) return gather(block);
  return blocks_[block].apart;
}

void BlockStates::read_row(BlockId block, RowIndex row, std::span<float> to) const {
  const std::scoped_lock lock(mutex_);
  const Floats& apart = blocks_[block].apart;
  const std::span<const std::byte> packed =
      blocks_[block].packed ? std::span(*blocks_[block].packed) : std::span<const std::byte>();
  if (apart.empty() && packed.empty()) {
    const auto rates = to.size() == row_floats_ ? store_.rates() : std::span<const float>{};
    pack_rows(store_.factors(), rates, {row, row + 1}, to.data());
    return;
  }
  std::size_t before = 0;
  for (const RowRange rows : plan_.pieces(block)) before += std::clamp(row, rows.begin, rows.end) - rows.begin;
  if (is_full_precision(block, packed))
    return (void)std::memcpy(to.data(), &packed[before * row_floats_ * sizeof(float)], to.size_bytes());
  if (!packed.empty())
    return quantized_.unpack(packed.subspan(before * quantized_.row_bytes(), quantized_.row_bytes()), to);
  std::copy_n(&apart[before * row_floats_], to.size(), to.begin());
}

void BlockStates::write(BlockId block, Floats state) {
  CONCERTO_CHECK(state.size() == plan_.row_count(block) * row_floats_, "a state is as long as its block");
  const std::scoped_lock lock(mutex_);
  Block& mine = blocks_[block];
  if (is_frozen_) decode_locked(block);  // A reader may still access the rows.
  mine.packed.reset();
  mine.is_pending = false;
  mine.is_superseded = true;
  if (mine.is_lent || is_frozen_) {
    mine.apart = std::move(state);
  } else {
    scatter(block, state);
    mine.apart = Floats();
  }
}

void BlockStates::lend(BlockId block) {
  const std::scoped_lock lock(mutex_);
  Block& mine = blocks_[block];
  for (const RowRange rows : plan_.pieces(block)) store_.factors().hold(rows);
  if (mine.packed) {
    if (!mine.is_lent || mine.is_superseded) apply_pending_packed(mine);
    // Unless the step's result is committed, the packed state must be uploaded to the backend again.
    mine.is_pending = true;
    mine.is_decoded = false;
  } else if (mine.apart.empty()) {
    mine.apart = gather(block);
  } else if (!mine.is_lent || mine.is_superseded) {
    scatter(block, mine.apart);
  }
  mine.is_lent = true;
  mine.is_superseded = false;
  ++changes_;
}

void BlockStates::lend(BlockId block, const Floats& view) {
  lend(block);
  overwrite_lent_rows(block, view);
}

void BlockStates::overwrite_lent_rows(BlockId block, const Floats& rows) {
  const std::scoped_lock lock(mutex_);
  scatter(block, rows);
}

BlockStates::Floats BlockStates::lent_rows(BlockId block) const {
  const std::scoped_lock lock(mutex_);
  CONCERTO_CHECK(blocks_[block].is_lent, "a result of a block that no step has worked on");
  return gather(block);
}

void BlockStates::commit_lent(BlockId block) {
  const std::scoped_lock lock(mutex_);
  Block& mine = blocks_[block];
  if (!std::exchange(mine.is_lent, false)) return;
  mine.apart = Floats();
  mine.packed.reset();
  mine.is_pending = false;
}

void BlockStates::discard_lent(BlockId block) {
  const std::scoped_lock lock(mutex_);
  blocks_[block].is_lent = false;
}

std::vector<BlockId> BlockStates::lent_blocks() const {
  const std::scoped_lock lock(mutex_);
  std::vector<BlockId> lent;
  std::ranges::copy_if(ids_, std::back_inserter(lent), [this](BlockId b) { return blocks_[b].is_lent; });
  return lent;
}

bool BlockStates::set_frozen(bool is_frozen) {
  const std::scoped_lock lock(mutex_);
  return std::exchange(is_frozen_, is_frozen);
}

void BlockStates::apply_pending_states() {
  const std::scoped_lock lock(mutex_);
  for (const BlockId b : ids_) {
    if (blocks_[b].is_lent) continue;
    apply_pending_packed(blocks_[b]);
    if (!blocks_[b].apart.empty()) scatter(b, std::exchange(blocks_[b].apart, Floats()));
  }
}

std::vector<BlockId> BlockStates::pending_blocks() const {
  const std::scoped_lock lock(mutex_);
  std::vector<BlockId> unsettled;
  std::ranges::copy_if(ids_, std::back_inserter(unsettled), [this](BlockId b) {
    return !blocks_[b].is_lent && (blocks_[b].is_pending || !blocks_[b].apart.empty());
  });
  return unsettled;
}

void BlockStates::upload(std::span<const BlockId> blocks) {
  plan_upload(blocks);
  finish_upload();
}

void BlockStates::plan_upload(std::span<const BlockId> blocks) {
  if (store_.is_shared()) return;
  const std::scoped_lock lock(mutex_);
  for (const BlockId b : blocks) {
    if (std::exchange(blocks_[b].needs_upload, false)) planned_[b] = blocks_[b].packed;
  }
}

void BlockStates::finish_upload() {
  std::unique_lock lock(mutex_);
  std::map<BlockId, SharedBytes> planned = std::exchange(planned_, {});
  std::vector<BlockId> in_rows;
  for (const auto& [block, packed] : planned) {
    if (!packed) in_rows.push_back(block);
  }
  for (const RowRange rows : plan_.rows_of(in_rows, side_)) store_.upload(rows);
  lock.unlock();
  for (const auto& [block, packed] : std::exchange(planned, {})) {
    if (!packed) continue;
    if (!is_full_precision(block, *packed)) {
      planned[block] = packed;
      continue;
    }
    const auto rows = device_->allocate(packed->size() / sizeof(float), "the rows of a block");
    device_->upload({reinterpret_cast<const float*>(packed->data()), rows->floats().size()}, rows->floats().data());
    device_->unpack_rows(rows->floats().data(), row_runs(block), store_.has_rates(), store_.buffer());
  }
  upload_packed(planned);
}

void BlockStates::note_overwritten(std::span<const BlockId> blocks) {
  const std::scoped_lock lock(mutex_);
  for (const BlockId b : blocks) blocks_[b].needs_upload = true;
}

void BlockStates::upload_packed(const std::map<BlockId, SharedBytes>& blocks) {
  constexpr std::size_t kBytesAtATime = std::size_t{8} << 20U;
  for (auto next = blocks.begin(); next != blocks.end();) {
    std::vector<std::span<const std::byte>> parts;
    std::vector<RowRange> ranges;
    for (std::size_t bytes = 0; next != blocks.end() && bytes < kBytesAtATime; ++next) {
      bytes += parts.emplace_back(*next->second).size();
      for (const RowRange rows : plan_.pieces(next->first)) ranges.push_back(rows);
    }
    device_->upload_rounded(parts, ranges, store_.buffer());
  }
}

std::uint64_t BlockStates::change_count() const {
  const std::scoped_lock lock(mutex_);
  return changes_;
}

}  // namespace concerto
