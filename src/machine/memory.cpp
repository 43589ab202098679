// Prediction of memory from entries and shapes.
#include "machine/memory.hpp"

#include <algorithm>
#include <array>

#include <fmt/format.h>

#include "concerto/base/error.hpp"
#include "concerto/model/versions.hpp"

#include "compute/backends.hpp"
#include "data/dataset.hpp"
#include "io/encryption/stored_file.hpp"
#include "io/storage/remote_directory.hpp"
#include "io/storage/storage.hpp"
#include "machine/machine.hpp"
#include "table/reader.hpp"
#include "train/row_store.hpp"

namespace concerto {
namespace {

/// Of the files whose names begin so.
std::uint64_t directory_bytes(const std::filesystem::path& directory, std::string_view names = "") {
  std::uint64_t bytes = 0;
  try {
    for (const storage::Entry& entry : storage::list(storage::resolve_contents(directory))) {
      if (entry.kind == storage::Kind::kFile && entry.name.starts_with(names)) bytes += entry.size;
    }
  } catch (const Error&) {
    return 0;  // the directory is being replaced, or whoever reads it will say what is wrong
  }
  return bytes;
}

}  // namespace

std::uint64_t predict_mapped_bytes(const std::filesystem::path& directory, bool needs_times) {
  std::uint64_t unmapped = directory_bytes(directory, "source.") + directory_bytes(directory, "by_user.merged");
  if (!needs_times)
    unmapped += directory_bytes(directory, "by_user.times") + directory_bytes(directory, "by_user.places");
  return std::max(directory_bytes(directory), unmapped) - unmapped;
}

std::uint64_t predict_loading_bytes(const std::filesystem::path& file, bool use_values, std::uint64_t declared_rows) {
  if (Dataset::is_prepared(file)) return predict_mapped_bytes(file, true);
  const std::uint64_t entries = estimate_entries(file);
  // Triples and one orientation live together at the peak; afterwards both orientations: 4 bytes a column, 4 a value.
  const std::uint64_t bytes_per_entry = use_values ? 20 : 12;
  constexpr std::uint64_t kBytesPerRow = 20;  // of a declared row: its id both ways, its place, its offset
  return entries * bytes_per_entry + declared_rows * kBytesPerRow;
}

bool is_streamed(const std::filesystem::path& file, const MemoryBudget& budget) {
  return !storage::is_remote(file) && Dataset::is_prepared(file) &&
         predict_mapped_bytes(file, true) > memory_left(budget) / 2 &&
         !is_encrypted(storage::resolve_contents(file) / "prepared.bin");
}

std::uint64_t predict_part_bytes(const std::filesystem::path& file, bool use_values) {
  if (!Dataset::is_prepared(file)) return predict_loading_bytes(file, use_values, 0);
  return directory_bytes(file, "test.");
}

std::uint64_t predict_model_bytes(const std::filesystem::path& directory) {
  return directory_bytes(model_folder(directory));
}

std::uint64_t predict_seen_bytes(const std::filesystem::path& directory) {
  const std::filesystem::path folder = model_folder(directory);
  return directory_bytes(folder, "seen_") + directory_bytes(folder, "adjustment_");  // These are loaded together.
}

std::uint64_t predict_training_bytes(const MemoryShape& shape, unsigned copies, std::string_view backend) {
  const std::uint64_t tables = FactorTable::bytes({shape.users, shape.rank, shape.biases}) +
                               FactorTable::bytes({shape.items, shape.rank, shape.biases});
  if (backend == "cuda") return tables * copies + cuda_host_bytes(shape);
  const bool saves_copy = backend == "cpu" && side_without_copy(shape.users, shape.items, shape.rank);
  const RowIndex saved_rows = saves_copy ? std::max(shape.users, shape.items) : 0;
  return tables * (1 + copies) - FactorTable::bytes({saved_rows, shape.rank, shape.biases}) + cpu_working_bytes(shape);
}

void require_memory(std::uint64_t more_bytes, const MemoryBudget& budget, const std::string& what,
                    const std::string& remedy) {
  const std::uint64_t left = memory_left(budget);
  if (more_bytes > left) throw memory_error(more_bytes, left, budget, what, remedy);
}

std::uint64_t memory_left(const MemoryBudget& budget) {
  if (budget.configured_bytes > 0) return budget.configured_bytes - std::min(budget.configured_bytes, resident_bytes());
  if (budget.ranks <= 1) return available_memory_bytes();
  // A share of the whole, not of what is available: a rank that is ahead has taken its own part of that already.
  const std::uint64_t share =
      (has_own_control_group() ? physical_memory_bytes() : memory_capacity_bytes()) / budget.ranks;
  return std::min(available_memory_bytes(), share - std::min(share, private_bytes()));
}

Error memory_error(std::uint64_t more_bytes, std::uint64_t left_bytes, const MemoryBudget& budget,
                   const std::string& what, const std::string& remedy) {
  std::string source = "is available";
  std::string more = fmt::format("use a machine with {} more memory", bytes_text(more_bytes - left_bytes));
  if (budget.configured_bytes > 0) {
    const std::uint64_t held = left_bytes > 0 ? budget.configured_bytes - left_bytes : resident_bytes();
    source = fmt::format("is left under {} = {}", budget.setting, budget.configured_bytes);
    more = fmt::format("raise {} to at least {}", budget.setting, limit_that_fits(held, more_bytes));
  } else if (const std::uint64_t capacity = memory_capacity_bytes();
             budget.ranks > 1 || capacity < physical_memory_bytes()) {
    const bool is_limit = capacity < physical_memory_bytes();
    const std::string whole =
        fmt::format("the {}{} on {}", is_limit ? "memory limit of " : "", bytes_text(capacity), machine_name());
    const unsigned sharing = is_limit && has_own_control_group() ? 1 : budget.ranks;
    source +=
        sharing > 1 ? fmt::format(" to each of the {} workers that share {}", sharing, whole) : " within " + whole;
    const std::string lacking = bytes_text((more_bytes - left_bytes) * sharing);
    more = is_limit ? "raise that limit by more than " + lacking
                    : fmt::format("use a machine with {} more memory", lacking);
  }
  return {ErrorCode::kOutOfMemory,
          fmt::format("{} needs about {} more, but only {} {}; {}{}{}", what, bytes_text(more_bytes),
                      bytes_text(left_bytes), source, remedy, remedy.empty() ? "" : " or ", more),
          "memory"};
}

std::string device_shortage(std::uint64_t need_bytes, std::uint64_t free_bytes, const std::string& what) {
  if (need_bytes <= free_bytes) return "";
  return fmt::format("{} needs about {}, but the GPU has only {} free ({} short)", what, bytes_text(need_bytes),
                     bytes_text(free_bytes), bytes_text(need_bytes - free_bytes));
}

std::string bytes_text(std::uint64_t bytes) {
  constexpr std::array kUnits = {"bytes", "KiB", "MiB", "GiB", "TiB"};
  auto value = static_cast<double>(bytes);
  std::size_t unit = 0;
  while (value >= 1024.0 && unit + 1 < kUnits.size()) {
    value /= 1024.0;
    ++unit;
  }
  return unit == 0 ? fmt::format("{} bytes", bytes) : fmt::format("{:.1f} {}", value, kUnits[unit]);
}

}  // namespace concerto
