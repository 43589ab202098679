// Whether the work fits in memory, said before the work starts.
//
// Two looks: at the files, before anything is read, and at the shapes, before training. Both err on the low side, so
// that what would fit is not refused.
#pragma once

#include <cstdint>
#include <filesystem>
#include <string>
#include <string_view>

#include "concerto/base/error.hpp"

#include "compute/backend.hpp"

namespace concerto {

struct MemoryBudget {
  std::uint64_t configured_bytes = 0;                  ///< 0: what the machine has
  const char* setting = "compute.memory_limit_bytes";  ///< that says so, for messages
  unsigned ranks = 1;                                  ///< that share what the machine has, and need as much each
};

/// A limit to advise to a process that holds some bytes and needs more; no two runs hold quite the same.
[[nodiscard]] constexpr std::uint64_t limit_that_fits(std::uint64_t held_bytes, std::uint64_t more_bytes) noexcept {
  constexpr std::uint64_t kMegabyte = 1'000'000;
  return ((held_bytes + held_bytes / 50 + more_bytes) / kMegabyte + 3) * kMegabyte;
}

/// The least memory that reading this file and building its data set takes, from its size and its first lines.
[[nodiscard]] std::uint64_t predict_loading_bytes(const std::filesystem::path& file, bool use_values,
                                                  std::uint64_t declared_rows);

/// The same for a prepared directory, whose times count only if they must be read.
[[nodiscard]] std::uint64_t predict_mapped_bytes(const std::filesystem::path& directory, bool needs_times);

/// Whether one process streams this training data from the disk instead of keeping it in memory: a prepared directory
/// that is not encrypted and would take more than half of the memory that is left.
[[nodiscard]] bool is_streamed(const std::filesystem::path& file, const MemoryBudget& budget);

/// The same as predict_loading_bytes for held-out entries beside training data: of a prepared directory its test part
/// alone is read.
[[nodiscard]] std::uint64_t predict_part_bytes(const std::filesystem::path& file, bool use_values);

/// The bytes of a model directory: what a loaded model takes.
[[nodiscard]] std::uint64_t predict_model_bytes(const std::filesystem::path& directory);
/// The part of that which holds the seen items.
[[nodiscard]] std::uint64_t predict_seen_bytes(const std::filesystem::path& directory);

/// Bytes of host memory that training takes: factor tables, `copies` kept copies of them, and what the backend of this
/// name works in. A backend on a GPU keeps its tables there: on the host are the copies alone.
[[nodiscard]] std::uint64_t predict_training_bytes(const MemoryShape& shape, unsigned copies, std::string_view backend);

/// Error{kOutOfMemory} saying need, have and what to do when `more_bytes` beyond what the process holds now do not fit.
/// `remedy`: "lower model.rank", where something besides more memory would help.
void require_memory(std::uint64_t more_bytes, const MemoryBudget& budget, const std::string& what,
                    const std::string& remedy);

/// What the process may take beyond what it holds now.
[[nodiscard]] std::uint64_t memory_left(const MemoryBudget& budget);
/// That error, where `left_bytes` were left. It names the limit, or the memory, that would do.
[[nodiscard]] Error memory_error(std::uint64_t more_bytes, std::uint64_t left_bytes, const MemoryBudget& budget,
                                 const std::string& what, const std::string& remedy);

/// "" where `need_bytes` fit in what a GPU has free; else one sentence saying need, have and what is too much.
[[nodiscard]] std::string device_shortage(std::uint64_t need_bytes, std::uint64_t free_bytes, const std::string& what);

/// "1.5 GiB", "12 MiB".
[[nodiscard]] std::string bytes_text(std::uint64_t bytes);

}  // namespace concerto
