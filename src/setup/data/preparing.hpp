// From a file to a prepared directory: in memory where that surely fits, else through the disk. The bytes are the same.
#pragma once

#include <filesystem>
#include <functional>
#include <stop_token>

#include "concerto/data/spill.hpp"

#include "setup/data/training_data.hpp"

namespace concerto {

struct Preparation {
  DataConfig data;
  ReadingRules rules;
  MemoryBudget budget;
  std::filesystem::path directory;
  std::stop_token stop;
  std::function<void()> on_last_step;  ///< is called where a stop would no longer keep the directory from appearing
  SharedKey key{};                     ///< null: plain files
  spill::JobPreparation* job = nullptr;
};

struct PreparedSizes {
  RowIndex users = 0;
  RowIndex items = 0;
  EntryIndex entries = 0;
  EntryIndex held_out = 0;
  BuildCounts counts{};  ///< this and the next two as at LoadedData
  FileFormat format = FileFormat::kAuto;
  ReadAs read_as{};
};

/// Whether the data is text or Parquet.
[[nodiscard]] bool can_spill(const Preparation& task);
/// Whether `prepare` would spill the data.
[[nodiscard]] bool needs_spilling(const Preparation& task);

/// The errors of load_data and Dataset::write. Error{kOutOfMemory} names the memory that would do.
[[nodiscard]] PreparedSizes prepare(const Preparation& task, ThreadPool& pool, const Log& log);

/// The same through the disk. Throws MemoryShortage if the ids or the interactions of one user do not fit.
[[nodiscard]] PreparedSizes prepare_spilled(const Preparation& task, ThreadPool& pool, const Log& log);
/// Returns if the data may fit in memory after all, and otherwise throws the error of `prepare`.
void require_room_without_spilling(const Preparation& task, const MemoryShortage& shortage);

}  // namespace concerto
