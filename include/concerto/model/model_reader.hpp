// A model directory (model.hpp) of which rows are read when they are wanted: for models that are larger than memory.
#pragma once

#include <cstdint>
#include <filesystem>
#include <memory>
#include <string>

#include "concerto/base/ids.hpp"
#include "concerto/model/factors.hpp"
#include "concerto/model/model.hpp"

namespace concerto {

/// Holds all files open, so that it stays one model whatever becomes of the directory. From several threads at once.
/// All errors are those of load_model.
class ModelReader {
 public:
  /// Of a folder that holds a model's files (model_folder). Verifies the manifest and all lengths.
  explicit ModelReader(const std::filesystem::path& folder);
  /// With kMapped, ids and seen items stay in their files, unless those are small or encrypted. Nobody may then change
  /// the files in place; replacing the directory is safe.
  enum class Arrays : std::uint8_t { kInMemory, kMapped };
  ModelReader(const std::filesystem::path& folder, Arrays arrays);
  ~ModelReader();
  ModelReader(ModelReader&&) noexcept;

  /// Tells this model from any other.
  [[nodiscard]] std::uint64_t digest() const noexcept;
  [[nodiscard]] TableShape shape(Side side) const noexcept;
  /// So many rows have one checksum; all of them in a model of format 1. At least 1.
  [[nodiscard]] RowIndex piece_rows(Side side) const noexcept;

  /// All but the two tables, which are empty, and the seen items.
  [[nodiscard]] Model without_factors() const;
  /// Null if the model does not store them.
  [[nodiscard]] std::shared_ptr<const SeenItems> seen(SeenPart part) const;
  /// Gives a model from without_factors() its seen items, and with SeenPart::kPairsAndValues also SideFeatures::rows.
  void read_training_data(SeenPart part, Model& model) const;
  /// The memory that `seen` takes.
  [[nodiscard]] std::uint64_t seen_bytes(SeenPart part) const;
  [[nodiscard]] IdMap ids(Side side) const;
  /// Whole pieces as a table of their own, verified. More than 32 MiB are read on several threads.
  [[nodiscard]] FactorTable rows(Side side, RowRange rows) const;

 private:
  class Impl;
  std::unique_ptr<Impl> impl_;
};

}  // namespace concerto
