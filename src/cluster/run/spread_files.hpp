// Files of which each worker has some ranges of bytes. A file consists of pieces of equal size, which are stored
// whole. A worker stores the pieces that it has completely. It sends the others, or all if it cannot reach the files,
// to a worker that puts them together.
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

class SpreadFiles {
 public:
  using Store = std::function<void(std::uint64_t piece, std::span<const std::byte> bytes)>;

  /// `writers` are the ascending places of the workers that can store pieces. `steps` must outlive this.
  SpreadFiles(RankSteps& steps, std::vector<Rank> writers);

  /// All workers add the same files in the same order. Returns the number of the file.
  std::size_t add(std::uint64_t size, std::uint64_t piece_bytes, Store store);
  /// Is called by a task, or by the Store of an earlier file. It is fastest for consecutive ranges.
  void write(std::size_t file, std::uint64_t offset, std::span<const std::byte> bytes);
  /// How many bytes a task should write.
  [[nodiscard]] std::uint64_t task_bytes() const noexcept;

  /// All workers call this together, each with its own tasks. It returns when all pieces are stored, and throws the
  /// errors of RankSteps::work_together.
  void run(std::span<const std::function<void()>> tasks);

 private:
  /// Bytes within one piece.
  struct Fragment {
    std::uint64_t offset = 0;
    std::vector<std::byte> bytes;
  };
  struct File {
    std::uint64_t size;
    std::uint64_t piece_bytes;
    Store store;
    Fragment last{};
    std::map<std::uint64_t, std::vector<Fragment>> waiting{};  ///< by piece
  };

  void end_fragment(std::size_t file);
  static void collect(File& file, Fragment fragment);

  RankSteps* steps_;
  std::vector<Rank> writers_;
  std::deque<File> files_;
  std::vector<data::Message> outgoing_;
  std::uint64_t outgoing_bytes_ = 0;
};

}  // namespace concerto
