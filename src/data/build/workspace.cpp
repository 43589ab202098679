// See workspace.hpp. Memory use is planned rather than measured, so with the same settings a file either always fits in
// a given limit or never does.
#include "data/build/workspace.hpp"

#include <cmath>
#include <condition_variable>
#include <exception>
#include <mutex>

#include <fmt/format.h>

#include "base/progress/long_step.hpp"
#include "table/reader.hpp"

namespace concerto::builder {
namespace {

/// The memory per interaction in a batch. An interaction with a timestamp takes 20 bytes. The rest is for a copy, sort
/// positions and allocator overhead.
constexpr std::uint64_t kBytesOfEntry = 80;
/// The fixed overhead for code that is not paged in yet, the sample for layout detection, and a decompressor's window.
constexpr std::uint64_t kFixedBytes = std::uint64_t{6} << 20U;
/// The memory for parsing a chunk as a multiple of its text size. It covers the resulting arrays and label lists even
/// for the shortest lines.
constexpr std::uint64_t kChunkMemoryFactor = 16;
/// Larger batches do not fit in the CPU cache.
constexpr EntryIndex kUsualBatch = EntryIndex{1} << 18U;
/// The maximum number of concurrent batches. More would only wait for their turn to write.
constexpr unsigned kMostLanes = 8;

/// Returns the batch size at which a batch adds `piece` interactions to each bucket on average. There are `entries /
/// size` buckets, so `piece = size * size / entries`.
EntryIndex batch_for_write_size(EntryIndex entries, double piece) {
  return static_cast<EntryIndex>(std::sqrt(static_cast<double>(entries) * piece));
}

}  // namespace

Workspace::Workspace(ThreadPool& pool, Budget budget, data::Team team)
    : budget_(std::move(budget)),
      pool_(&pool),
      team_(std::move(team)),
      threads_(team_.max(pool.size())),
      chunk_bytes_(std::max<std::size_t>(ReadOptions().chunk_bytes / threads_, std::size_t{1} << 15U)),
      is_spilling_(budget_.spills_at_once) {
  budget_.memory_bytes = team_.min(budget_.memory_bytes);
}

void Workspace::start_spilling() const {
  if (!is_spilling_.exchange(true)) budget_.log.info("the data does not fit in memory, so it is spilled to disk");
}

void Workspace::make_room(EntryIndex entries, std::uint64_t bytes) const {
  if (required_bytes({0, bytes}, entries) > budget_.memory_bytes) start_spilling();
}

void Workspace::make_room_together(EntryIndex entries) const {
  make_room(entries, tables_.bytes + tables_.label_bytes + kLeastBatch * bytes_in_transit());
  if (team_.any(is_spilling_)) start_spilling();
}

/// Returns the bytes needed to exchange interactions between workers, per interaction of a batch. A worker may receive
/// one batch from each other worker, and holds two copies of each batch.
std::uint64_t Workspace::bytes_in_transit() const noexcept {
  return 40 * (team_.size() - 1);
}

std::uint64_t Workspace::required_bytes(const IdMemory& tables, EntryIndex batch) const noexcept {
  return kFixedBytes + kChunkMemoryFactor * chunk_bytes_ * threads_ + tables.bytes + batch * kBytesOfEntry;
}

std::uint64_t Workspace::label_bytes() const noexcept {
  if (budget_.batch_entries > 0) return budget_.batch_entries * kBytesOfEntry;
  return (std::max(budget_.memory_bytes, required_bytes({}, kLeastBatch)) - required_bytes({}, 0)) / 2;
}

void Workspace::plan_memory(const IdMemory& tables, EntryIndex entries) {
  constexpr double kLeastPiece = 256;
  constexpr double kGoodPiece = 8192;
  constexpr std::uint64_t kBatchesOfMember = 4;
  tables_ = tables;
  const EntryIndex mean = team_.sum(entries) / team_.size();
  const EntryIndex least = std::max(kLeastBatch, batch_for_write_size(mean, kLeastPiece));
  const std::uint64_t needed = required_bytes(tables, least) + least * bytes_in_transit();
  const std::uint64_t room = std::max(budget_.memory_bytes, needed) - required_bytes(tables, 0);
  const auto batch_for = [&](unsigned lanes) { return room / (lanes * kBytesOfEntry + bytes_in_transit()); };
  EntryIndex best = std::max(kUsualBatch, batch_for_write_size(mean, kGoodPiece));
  if (team_.size() > 1) best = std::clamp(mean / kBatchesOfMember, least, best);
  batch_ = budget_.batch_entries > 0 ? std::min(batch_for(1), budget_.batch_entries)
                                     : std::clamp(batch_for(std::min(threads_, kMostLanes)), least, best);
  most_entries_ = (room - batch_ * bytes_in_transit()) / kBytesOfEntry;
  make_room_together(entries);
  if (is_spilling_ && needed > budget_.memory_bytes)
    throw MemoryShortage(fmt::format("about {} users and items", tables.ids), needed, tables.ids);
}

void Workspace::run_ordered(std::size_t count, EntryIndex entries,
                            const std::function<OrderedStep(std::size_t, ThreadPool&)>& work, const char* name) const {
  if (count == 1) {
    throw_if_stopped();
    if (const OrderedStep rest = work(0, *pool_)) rest();
    return;
  }
  LongStep step(name);
  const auto lanes = std::clamp<std::size_t>(most_entries_ / entries, 1, std::min(pool_->size(), kMostLanes));
  std::mutex mutex;  // Guards the next three variables.
  std::size_t turn = 0;
  bool goes_on = true;
  std::exception_ptr failure;
  std::condition_variable next_turn;
  pool_->run_on_all([&](unsigned lane) {
    for (std::size_t batch = lane; lane < lanes && batch < count; batch += lanes) {
      std::unique_lock lock(mutex, std::defer_lock);
      const auto wait_for_turn = [&] {
        if (!lock) lock.lock();
        next_turn.wait(lock, [&] { return turn == batch || !goes_on; });
        return goes_on;
      };
      try {
        throw_if_stopped();
        ThreadPool alone(1);
        const OrderedStep rest = work(batch, alone);
        goes_on = wait_for_turn() && (!rest || rest());
      } catch (...) {
        if (wait_for_turn()) failure = std::current_exception();
        goes_on = false;
      }
      step.set_progress(++turn, count);
      next_turn.notify_all();
      if (!goes_on) return;
    }
  });
  if (failure) std::rethrow_exception(failure);
}

void Workspace::run_batches_ordered(EntryIndex entries,
                                    const std::function<OrderedStep(EntryIndex, EntryIndex, ThreadPool&)>& work,
                                    const char* name) const {
  const EntryIndex batch = batch_size();
  const auto work_on_batch = [&](std::size_t number, ThreadPool& pool) {
    return work(number * batch, std::min(entries, (number + 1) * batch), pool);
  };
  run_ordered((entries + batch - 1) / batch, batch, work_on_batch, name);
}

void Workspace::require_user_fits(EntryIndex entries) const {
  entries = team_.max(entries);
  const std::uint64_t needed = required_bytes(tables_, entries);
  if (needed > budget_.memory_bytes) throw MemoryShortage(fmt::format("{} interactions of one user", entries), needed);
}

void Workspace::throw_if_stopped() const {
  if (budget_.stop.stop_requested())
    throw Error(ErrorCode::kCancelled, "stopped while preparing the data; nothing was saved");
}

}  // namespace concerto::builder
