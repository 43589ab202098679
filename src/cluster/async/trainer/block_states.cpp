// States in their rows and apart (see block_states.hpp).
#include "cluster/async/trainer/block_states.hpp"

#include <algorithm>
#include <iterator>
#include <utility>

#include "concerto/base/check.hpp"

namespace concerto {

BlockStates::BlockStates(Backend& backend, const BlockPlan& plan, Side side, RowIndex rows, const TrainOptions& options)
    : backend_(backend),
      plan_(plan),
      side_(side),
      shape_{rows, options.rank, options.objective.biases},
      has_rates_(options.solver == SolverKind::kSgd),
      row_floats_(state_row_floats(options)),
      buffer_(backend.create_table(shape_)),
      host_(dynamic_cast<HostTable*>(buffer_.get())),
      blocks_(plan.blocks.size()) {
  if (host_ == nullptr) {
    copy_ = std::make_unique<HostTable>(shape_);
    host_ = copy_.get();
  }
  host_->factors = FactorTable();  // or there would be two while the initial values are made
  for (BlockId b = 0; b < plan.blocks.size(); ++b) {
    if (plan.blocks[b].table == side) ids_.push_back(b);
  }
}

void BlockStates::assign(TableState state) {
  CONCERTO_CHECK(state.factors.shape() == shape_ && state.rates.size() <= shape_.rows, "the state of another training");
  const std::scoped_lock lock(mutex_);
  host_->factors = std::move(state.factors);
  std::ranges::copy(state.rates, host_->accumulators.begin());
  std::ranges::fill(blocks_, Block{});
}

TableState BlockStates::release() {
  TableState state{std::move(host_->factors), {rates().begin(), rates().end()}, {}};
  host_ = nullptr;
  copy_.reset();
  buffer_.reset();
  return state;
}

std::span<float> BlockStates::rates() const noexcept {
  return has_rates_ ? std::span<float>(host_->accumulators) : std::span<float>{};
}

void BlockStates::gather_row(RowIndex row, std::span<float> to) const {
  std::ranges::copy(host_->factors.row(row), to.begin());
  if (shape_.biases) to[shape_.rank] = host_->factors.biases()[row];
  if (has_rates_ && to.size() == row_floats_) to.back() = host_->accumulators[row];
}

BlockStates::Floats BlockStates::gather(BlockId block) const {
  Floats state(plan_.row_count(block) * row_floats_);
  float* next = state.data();
  for (const RowRange rows : plan_.pieces(block)) {
    for (RowIndex r = rows.begin; r < rows.end; ++r, next += row_floats_) gather_row(r, {next, row_floats_});
  }
  return state;
}

void BlockStates::scatter(BlockId block, const Floats& from) {
  const float* next = from.data();
  for (const RowRange rows : plan_.pieces(block)) {
    for (RowIndex r = rows.begin; r < rows.end; ++r, next += row_floats_) {
      std::copy_n(next, shape_.rank, host_->factors.row(r).begin());
      if (shape_.biases) host_->factors.biases()[r] = next[shape_.rank];
      if (has_rates_) host_->accumulators[r] = next[row_floats_ - 1];
    }
  }
  blocks_[block].needs_upload = true;
  ++changes_;
}

BlockStates::Floats BlockStates::read(BlockId block) const {
  const std::scoped_lock lock(mutex_);
  if (blocks_[block].apart.empty()) return gather(block);
  return blocks_[block].apart;
}

void BlockStates::read_row(BlockId block, RowIndex row, std::span<float> to) const {
  const std::scoped_lock lock(mutex_);
  const Floats& apart = blocks_[block].apart;
  if (apart.empty()) return gather_row(row, to);
  std::size_t before = 0;
  for (const RowRange rows : plan_.pieces(block)) before += std::clamp(row, rows.begin, rows.end) - rows.begin;
  std::copy_n(&apart[before * row_floats_], to.size(), to.begin());
}

void BlockStates::write(BlockId block, Floats state) {
  CONCERTO_CHECK(state.size() == plan_.row_count(block) * row_floats_, "a state is as long as its block");
  const std::scoped_lock lock(mutex_);
  Block& mine = blocks_[block];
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
  if (mine.apart.empty()) {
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
  const std::scoped_lock lock(mutex_);
  scatter(block, view);
}

BlockStates::Floats BlockStates::lent_rows(BlockId block) const {
  const std::scoped_lock lock(mutex_);
  CONCERTO_CHECK(blocks_[block].is_lent, "a result of a block that no step has worked on");
  return gather(block);
}

void BlockStates::accept(BlockId block) {
  const std::scoped_lock lock(mutex_);
  if (std::exchange(blocks_[block].is_lent, false)) blocks_[block].apart = Floats();
}

void BlockStates::take_back(BlockId block) {
  const std::scoped_lock lock(mutex_);
  blocks_[block].is_lent = false;
}

std::vector<BlockId> BlockStates::lent() const {
  const std::scoped_lock lock(mutex_);
  std::vector<BlockId> lent;
  std::ranges::copy_if(ids_, std::back_inserter(lent), [this](BlockId b) { return blocks_[b].is_lent; });
  return lent;
}

bool BlockStates::set_frozen(bool is_frozen) {
  const std::scoped_lock lock(mutex_);
  return std::exchange(is_frozen_, is_frozen);
}

void BlockStates::settle() {
  const std::scoped_lock lock(mutex_);
  for (const BlockId b : ids_) {
    if (!blocks_[b].is_lent && !blocks_[b].apart.empty()) scatter(b, std::exchange(blocks_[b].apart, Floats()));
  }
}

void BlockStates::upload(std::span<const BlockId> blocks) {
  if (!has_host_copy()) return;
  const std::scoped_lock lock(mutex_);
  std::vector<BlockId> lacking;
  for (const BlockId b : blocks) {
    if (std::exchange(blocks_[b].needs_upload, false)) lacking.push_back(b);
  }
  for (const RowRange rows : plan_.rows_of(lacking, side_)) {
    backend_.write_rows(*buffer_, rows, host_->factors);
    if (has_rates_) backend_.write_state(*buffer_, rows, rates().subspan(rows.begin, rows.size()));
  }
}

void BlockStates::begin_download(RowRange rows) {
  if (!has_host_copy()) return;
  backend_.begin_read(*buffer_, rows, host_->factors, has_rates_ ? rates().subspan(rows.begin, rows.size()) : rates());
}

std::uint64_t BlockStates::changes() const {
  const std::scoped_lock lock(mutex_);
  return changes_;
}

}  // namespace concerto
