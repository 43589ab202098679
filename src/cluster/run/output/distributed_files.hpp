// Writes files whose byte ranges are spread over the workers. A file consists of pieces of equal size, and each piece
// is stored as a whole. A worker stores the pieces for which it has all bytes. It sends its other bytes, or all of them
// if it cannot reach the files, to a worker that assembles the pieces.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <span>
#include <vector>

#include "cluster/exchange/rank_steps.hpp"

namespace concerto {

class DistributedFiles {
 public:
  using Store = std::function<void(std::uint64_t piece, std::span<const std::byte> bytes)>;

  /// `writers` lists the positions of the workers that can write to the files, in ascending order. `steps` must outlive
  /// this object.
  DistributedFiles(RankSteps& steps, std::vector<Rank> writers);

  /// Adds a file and returns its number. All workers must add the same files in the same order.
  std::size_t add(std::uint64_t size, std::uint64_t piece_bytes, Store store);
  /// Writes bytes to a file. Call this from a task, or from the `Store` callback of an earlier file. It is fastest for
  /// consecutive ranges.
  void write(std::size_t file, std::uint64_t offset, std::span<const std::byte> bytes);
  /// Returns how many bytes a task should write.
  [[nodiscard]] std::uint64_t task_bytes() const noexcept;

  /// Runs the tasks and returns when the files are completely stored. All workers call this together, each with its own
  /// tasks. Throws the errors of `RankSteps::work_together`.
  void run(std::span<const std::function<void()>> tasks);

 private:
  /// A range of bytes within one of the fixed-size pieces in which a file is stored.
  struct Fragment {
    std::uint64_t offset = 0;
    std::vector<std::byte> bytes;
  };
  struct File {
    std::uint64_t size;
    std::uint64_t piece_bytes;
    Store store;
    Fragment last{};
    std::map<std::uint64_t, std::vector<Fragment>> waiting{};  ///< The received fragments of each incomplete piece.
  };

  void end_fragment(std::size_t file);
  static void collect_fragment(File& file, Fragment fragment);

  RankSteps* steps_;
  std::vector<Rank> writers_;
  std::deque<File> files_;
  std::vector<data::Message> outgoing_;
  std::uint64_t outgoing_bytes_ = 0;
};

}  // namespace concerto
