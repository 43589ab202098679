// Reads the rows of a model directory (see model.hpp) on demand, for models that are larger than memory.
#pragma once

#include <cstdint>
#include <filesystem>
#include <memory>
#include <string>

#include "concerto/base/ids.hpp"
#include "concerto/model/factors.hpp"
#include "concerto/model/model.hpp"

namespace concerto {

/// Keeps all of a model's files open, so on a disk it reads the same model even if the directory is replaced or
/// removed. It may be used from several threads at once. All methods throw the same errors as `load_model`.
class ModelReader {
 public:
  /// Opens a folder that holds a model's files (see `model_folder`), and verifies the manifest and all file lengths.
  explicit ModelReader(const std::filesystem::path& folder);
  /// With `kMapped`, the ids and `SeenItems::trained` are memory-mapped, unless their files are small or encrypted. The
  /// files must then not be modified in place. Replacing the directory is safe.
  enum class Arrays : std::uint8_t { kInMemory, kMapped };
  ModelReader(const std::filesystem::path& folder, Arrays arrays);
  ~ModelReader();
  ModelReader(ModelReader&&) noexcept;

  /// Returns the checksum of the manifest, which identifies this model.
  [[nodiscard]] std::uint64_t digest() const noexcept;
  [[nodiscard]] TableShape shape(Side side) const noexcept;
  /// Returns the number of rows in a piece, the unit that one checksum covers. It is at least 1. In format 1, all rows
  /// form one piece.
  [[nodiscard]] RowIndex piece_rows(Side side) const noexcept;

  /// Returns the model with empty factor matrices and without seen items. If `trained_items` is not null, it gets a
  /// reader for the unadjusted items of a model that has them, and these are not loaded.
  [[nodiscard]] Model without_factors(RowReader* trained_items = nullptr) const;
  /// Returns a reader for the unadjusted users, or an empty one if the model has none.
  [[nodiscard]] RowReader trained_users() const;
  /// Returns the seen items, or null if `part` is `kNone` or the model does not store them.
  [[nodiscard]] std::shared_ptr<const SeenItems> seen(SeenPart part) const;
  /// Adds the seen items and the repeat counts to a model from `without_factors`. With `SeenPart::kPairsAndValues`,
  /// also reads `SideFeatures::rows` and the rest of the adjustments.
  void read_training_data(SeenPart part, Model& model) const;
  /// Returns the bytes of memory that the seen items and the adjustments take when they are loaded.
  [[nodiscard]] std::uint64_t seen_bytes(SeenPart part) const;
  [[nodiscard]] IdMap ids(Side side) const;
  /// Reads and verifies `rows`, and returns them as a new matrix. The range must consist of whole checksummed pieces
  /// (see `piece_rows`). More than 32 MiB are read on several threads.
  [[nodiscard]] FactorTable rows(Side side, RowRange rows) const;

 private:
  class Impl;
  std::unique_ptr<Impl> impl_;
};

enum class WhichFactors : std::uint8_t { kAdjusted, kUnadjusted };

/// Works like `load_model_lazily`, but both sides are read on demand. Its readers return the chosen `factors`.
[[nodiscard]] Model load_model_without_factors(const std::filesystem::path& path, SeenPart seen,
                                               WhichFactors factors = WhichFactors::kAdjusted);

}  // namespace concerto
