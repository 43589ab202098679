// Reading the model that a path means, whole, while it may be replaced. Its files are read by model_reader.cpp and
// written by model_writer.cpp.
#include "concerto/model/model.hpp"

#include <algorithm>
#include <chrono>
#include <exception>
#include <functional>
#include <thread>

#include "concerto/base/error.hpp"
#include "concerto/base/file.hpp"
#include "concerto/model/versions.hpp"

#include "data/partition.hpp"
#include "io/encryption/stored_file.hpp"
#include "io/storage/listing_cache.hpp"
#include "io/storage/remote_directory.hpp"
#include "io/storage/replacing.hpp"
#include "io/storage/storage.hpp"
#include "model/adjustments.hpp"
#include "model/lineage.hpp"
#include "model/manifest.hpp"
#include "model/model_files.hpp"
#include "model/model_reader.hpp"
#include "model/version_files.hpp"

namespace concerto {
namespace {

namespace fs = std::filesystem;

Model read_model(const fs::path& folder, SeenPart seen, std::uint64_t& digest) {
  const ModelReader reader(folder);
  Model result = reader.without_factors();
  result.users = reader.rows(Side::kUsers, {0, reader.shape(Side::kUsers).rows});
  result.items = reader.rows(Side::kItems, {0, reader.shape(Side::kItems).rows});
  reader.read_training_data(seen, result);
  digest = reader.digest();
  return result;
}

/// Sets `table` to the shape of a side, and returns a reader for its rows. The rows of format 1 have only one checksum,
/// so they are loaded whole.
RowReader open_side(const std::shared_ptr<const ModelReader>& reader, Side side, FactorTable& table) {
  table = FactorTable::partial(reader->shape(side));
  if (reader->piece_rows(side) == std::min(chunk_rows(table.rows()), table.rows()))
    return [reader, side](RowRange rows) { return reader->rows(side, rows); };
  return make_row_reader(reader->rows(side, {0, table.rows()}));
}

Model open_lazily(const fs::path& folder, SeenPart seen, std::uint64_t& digest) {
  const auto reader = std::make_shared<const ModelReader>(folder, ModelReader::Arrays::kMapped);
  const TableShape users = reader->shape(Side::kUsers);
  if (reader->piece_rows(Side::kUsers) != std::min(chunk_rows(users.rows), users.rows))
    return read_model(folder, seen, digest);
  Model result = reader->without_factors();
  result.read_users = open_side(reader, Side::kUsers, result.users);
  result.items = reader->rows(Side::kItems, {0, reader->shape(Side::kItems).rows});
  reader->read_training_data(seen, result);
  digest = reader->digest();
  return result;
}

Model open_without_factors(WhichFactors factors, const fs::path& folder, SeenPart seen, std::uint64_t& digest) {
  const auto reader = std::make_shared<const ModelReader>(folder, ModelReader::Arrays::kMapped);
  RowReader items;
  Model result = reader->without_factors(&items);
  result.read_users = open_side(reader, Side::kUsers, result.users);
  result.read_items = open_side(reader, Side::kItems, result.items);
  if (factors == WhichFactors::kUnadjusted) {
    if (const RowReader users = reader->trained_users()) result.read_users = users;
    if (items) result.read_items = items;
    result.adjustments = nullptr;  // Their counts of repeats would be read too.
  }
  reader->read_training_data(seen, result);
  digest = reader->digest();
  return result;
}

/// What `read` returns of the one model that stands at `path` while it reads. All files are held against one manifest,
/// so a mixture of two models is an error, and another attempt.
template <class Read>
auto read_while_it_stands(const fs::path& path, const Read& read) {
  constexpr int kMostAttempts = 100;
  const auto identity = [&] {
    return storage::is_remote(path) ? storage::identity_of_contained_file(path, model::kManifestName)
                                    : identity_of(path);
  };
  for (int attempt = 1;; ++attempt) {
    const FileIdentity before = identity();
    try {
      return read(path);
    } catch (const std::exception&) {
      if (attempt == kMostAttempts) throw;
      // Where directories cannot change places in one step, nothing stands there for a moment.
      if (before == FileIdentity{}) std::this_thread::sleep_for(std::chrono::milliseconds(10));
      storage::forget_listings();
      if (identity() == before) throw;
    }
  }
}

/// Likewise of the version that `path` means, which may cease to be current and be removed while it is read.
template <class Read>
auto read_what_is_meant(const fs::path& path, const Read& read) {
  const storage::ListingCache listings;
  for (;;) {
    const fs::path folder = model_folder(path);
    try {
      return read_while_it_stands(folder, read);
    } catch (const std::exception&) {
      if (model_folder(path) == folder) throw;
    }
  }
}

/// Naming a version is a way to go back to it, so its successor may replace the version that is current now.
Model load_with_lineage(const fs::path& path, SeenPart seen, const auto& read) {
  const auto lineage = std::make_shared<Lineage>();
  const bool names_version = !split_reference(path).version.empty();
  if (names_version) lineage->record_current_digest(path);
  if (const fs::path parent = storage::normalize_path(path).parent_path(); parent.filename() == model::kVersionsFolder)
    lineage->record_current_digest(parent.has_parent_path() ? parent.parent_path() : ".");
  std::uint64_t digest = 0;
  Model model = read_what_is_meant(path, [&](const fs::path& folder) { return read(folder, seen, digest); });
  if (!names_version) lineage->record_digest(path, digest);
  model.lineage = lineage;
  return model;
}

}  // namespace

Model load_model(const fs::path& path) {
  return load_model(path, SeenPart::kNone);
}

Model load_model(const fs::path& path, SeenPart seen) {
  return load_with_lineage(path, seen, read_model);
}

Model load_model_lazily(const fs::path& path, SeenPart seen) {
  return load_with_lineage(path, seen, open_lazily);
}

Model load_model_without_factors(const fs::path& path, SeenPart seen, WhichFactors factors) {
  return load_with_lineage(path, seen, std::bind_front(open_without_factors, factors));
}

void verify_model(const fs::path& path) {
  const Model model = load_model_lazily(path, SeenPart::kPairsAndValues);
  for (const RowRange rows : user_batches(model)) (void)user_rows(model, rows);
}

IdMap load_model_ids(const fs::path& path, Side side) {
  return read_what_is_meant(path, [side](const fs::path& folder) { return ModelReader(folder).ids(side); });
}

bool is_model(const fs::path& path) {
  const storage::ListingCache listings;
  if (!storage::is_present(split_reference(path).directory) && !storage::find_displaced_directory(path)) return false;
  try {
    if (!is_encrypted(storage::resolve_contents(model_folder(path)) / model::kManifestName)) (void)read_manifest(path);
  } catch (const Error& error) {
    if (error.code() == ErrorCode::kIo && storage::is_remote(path)) throw;
    // A model that is damaged or too new is still a model: loading it says what is wrong.
    return error.code() == ErrorCode::kCorrupt || error.code() == ErrorCode::kUnsupported;
  }
  return true;
}

model::Manifest load_manifest(const fs::path& path) {
  return read_what_is_meant(path, [](const fs::path& folder) {
    return model::parse_manifest(model::open_manifest(storage::resolve_contents(folder)).text(),
                                 (folder / model::kManifestName).string());
  });
}

std::string read_manifest(const fs::path& path) {
  return read_what_is_meant(path, [](const fs::path& folder) {
    std::string text = model::open_manifest(storage::resolve_contents(folder)).text();
    model::check_manifest_text(text, (folder / model::kManifestName).string());
    return text;
  });
}

}  // namespace concerto
