// Writing a model directory, by one process or by several that each write their own rows. save_model (model.hpp) is
// these parts for one process; who of many writes what is decided elsewhere.
//
// The files of rows (factors and biases of users and items) have a checksum for each chunk of rows
// (data/partition.hpp): ranks own whole chunks, so each knows the checksums of what it wrote, and the manifest does not
// show who wrote what.
#pragma once

#include <cstdint>
#include <filesystem>
#include <span>
#include <vector>

#include "concerto/base/file.hpp"
#include "concerto/base/ids.hpp"
#include "concerto/model/factors.hpp"
#include "concerto/model/model.hpp"
#include "concerto/model/versions.hpp"

#include "io/encryption/stored_file.hpp"

namespace concerto {

namespace model {
struct FileRecord;
}  // namespace model

/// The shapes of both tables of a model.
struct ModelShape {
  TableShape users;
  TableShape items;
  [[nodiscard]] const TableShape& of(Side side) const noexcept { return side == Side::kUsers ? users : items; }
};

/// The checksums of all pieces, in one array that ranks can exchange parts of: users' factors by chunk, then users'
/// biases if there are any, then items' likewise.
class PieceChecksums {
 public:
  explicit PieceChecksums(const ModelShape& shape);

  /// A run of the array: a file's checksums for the chunks of `rows`, which are whole chunks.
  struct Run {
    std::size_t begin = 0;
    std::size_t count = 0;
  };
  [[nodiscard]] Run factors(Side side, RowRange rows) const;
  [[nodiscard]] Run biases(Side side, RowRange rows) const;  ///< of a model with biases
  [[nodiscard]] std::span<std::uint64_t> all() noexcept { return checksums_; }
  [[nodiscard]] std::span<const std::uint64_t> of(Run run) const {
    return std::span(checksums_).subspan(run.begin, run.count);
  }

 private:
  ModelShape shape_;
  std::vector<std::uint64_t> checksums_;
};

/// The files of rows in a folder, written in place from any process that sees it.
class ModelRowFiles {
 public:
  enum class Open : std::uint8_t { kMake, kExisting };
  /// Makes them, of full length, or opens those that another process made. Error{kIo}.
  ModelRowFiles(const std::filesystem::path& folder, const ModelShape& shape, Open open, const SharedKey& key = {});

  /// Writes rows of one side, whole chunks, and puts their checksums into their places. Error{kBadInput} naming the
  /// file where a factor or bias is not finite; Error{kIo}. More than 32 MiB are written on several threads, each
  /// with buffers of one chunk.
  void write(Side side, RowRange rows, const FactorTable& table, PieceChecksums& checksums);
  /// The same from a table that has only these rows.
  void write_batch(Side side, RowRange rows, const FactorTable& batch, PieceChecksums& checksums);
  /// fsync and close.
  void finish();

 private:
  /// Row 0 of `table` is row `first` of the model.
  void write(Side side, RowRange rows, const FactorTable& table, RowIndex first, PieceChecksums& checksums);
  struct SideFiles {
    StoredPlaces factors;
    std::vector<StoredPlaces> biases;  ///< one, or none
  };
  [[nodiscard]] static SideFiles open_side(const std::filesystem::path& folder, const ModelShape& shape, Side side,
                                           Open open, const SharedKey& key);
  ModelShape shape_;
  SideFiles users_;
  SideFiles items_;
};

/// A model directory on its way: a temporary one beside `target` that takes its place whole, or is removed with this.
/// What a killed process left of one is removed when the next begins.
class StagedModel {
 public:
  /// Error{kBadInput} where `target` may not be replaced (check_model_target).
  explicit StagedModel(const std::filesystem::path& target);
  /// With a tag it is a version on its way, within the directory; as save_model of versions.hpp says.
  explicit StagedModel(ModelTarget target);
  [[nodiscard]] const std::filesystem::path& folder() const noexcept { return directory_.path(); }
  /// All rows are written. Writes id maps and the manifest, and puts the directory in place. Nothing but a model's
  /// files may be in the folder any more.
  void commit(const Model& model, const PieceChecksums& checksums);
  /// The same for the workers of a job, which have `written` the files of rows and perhaps others.
  void commit(const Model& model, const std::vector<model::FileRecord>& written);

 private:
  ModelTarget target_;
  StagedDirectory directory_;
};

/// Writes the factors of a whole model into the folder of a StagedModel.
[[nodiscard]] PieceChecksums write_all_rows(const Model& model, const std::filesystem::path& folder);

}  // namespace concerto
