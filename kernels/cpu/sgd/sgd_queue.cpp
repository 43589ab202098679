// Implements the scheduling of SGD tiles on threads (see sgd_queue.hpp).
#include "sgd/sgd_queue.hpp"

#include <algorithm>
#include <atomic>
#include <vector>

#include "compute/sgd_order.hpp"

namespace concerto::cpu {
namespace {

/// A tile, with the number of tiles in its grid row and grid column that must finish before it starts.
struct ScheduledTile {
  std::uint32_t row = 0;
  std::uint32_t column = 0;
  std::uint32_t earlier_in_row = 0;
  std::uint32_t earlier_in_column = 0;
};

/// Returns all tiles in starting order. Within each block, the tiles start one anti-diagonal at a time. If blocks have
/// several tiles, each stratum begins when the previous one is about half done.
std::vector<ScheduledTile> schedule_sgd_tiles(std::uint32_t tiles, std::span<const std::uint32_t> shifts) {
  const auto blocks = static_cast<std::uint32_t>(shifts.size());
  std::vector<ScheduledTile> turns;
  for (std::uint32_t diagonal = 0; diagonal + 1 < (blocks + 1) * tiles; ++diagonal) {
    for (std::uint32_t i = 0; i < std::min(tiles, diagonal + 1); ++i) {
      const std::uint32_t stratum = (diagonal - i) / tiles;
      const std::uint32_t j = (diagonal - i) % tiles;
      for (std::uint32_t p = 0; p < blocks && stratum < blocks; ++p) {
        const std::uint32_t q = sgd_item_block(p, shifts[stratum], blocks);
        turns.push_back({p * tiles + i, q * tiles + j, stratum * tiles + j, stratum * tiles + i});
      }
    }
  }
  return turns;
}

void wait_for(const std::atomic<std::uint32_t>& finished, std::uint32_t needed) {
  for (std::uint32_t done = finished.load(std::memory_order_acquire); done < needed;
       done = finished.load(std::memory_order_acquire)) {
    finished.wait(done, std::memory_order_acquire);
  }
}

void mark_tile_finished(std::atomic<std::uint32_t>& finished) {
  finished.fetch_add(1, std::memory_order_release);
  finished.notify_all();
}

}  // namespace

void run_tiles(ThreadPool& pool, std::uint32_t tiles, std::span<const std::uint32_t> shifts,
               const std::function<void(std::size_t)>& run) {
  const std::size_t side = shifts.size() * tiles;
  const std::vector<ScheduledTile> turns = schedule_sgd_tiles(tiles, shifts);
  std::vector<std::atomic<std::uint32_t>> finished_in_row(side);
  std::vector<std::atomic<std::uint32_t>> finished_in_column(side);
  // The pool hands out the tiles in order, so any tile that a thread waits for has already been started.
  pool.parallel_for(turns.size(), 1, [&](std::size_t k, std::size_t, unsigned) {
    const ScheduledTile& turn = turns[k];
    wait_for(finished_in_row[turn.row], turn.earlier_in_row);
    wait_for(finished_in_column[turn.column], turn.earlier_in_column);
    run(turn.row * side + turn.column);
    mark_tile_finished(finished_in_row[turn.row]);
    mark_tile_finished(finished_in_column[turn.column]);
  });
}

}  // namespace concerto::cpu
