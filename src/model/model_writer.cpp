// Writing model directories (see model_writer.hpp). Factors are written without padding.
#include "model/model_writer.hpp"

#include <algorithm>
#include <bit>
#include <deque>
#include <string>
#include <utility>

#include "concerto/base/error.hpp"

#include "base/check.hpp"
#include "base/checksum.hpp"
#include "base/system/pages.hpp"
#include "base/thread_pool.hpp"
#include "data/input_lines.hpp"
#include "data/partition.hpp"
#include "data/prepared/stored_lines.hpp"
#include "io/encryption/stored_file.hpp"
#include "io/storage/remote_directory.hpp"
#include "io/storage/requests.hpp"
#include "io/storage/storage.hpp"
#include "model/adjustments.hpp"
#include "model/feature_map.hpp"
#include "model/file_write_plan.hpp"
#include "model/lineage.hpp"
#include "model/manifest.hpp"
#include "model/model_files.hpp"
#include "model/version_files.hpp"

namespace concerto {
namespace {

namespace fs = std::filesystem;

using model::FileRecord;
using model::Manifest;
using model::names_of;
using model::require_finite;

std::uint64_t row_bytes(const TableShape& shape) {
  return std::uint64_t{shape.rank} * sizeof(float);
}

/// Writes the files of a model that are not there yet, and adds the records of all to lists of the manifest.
class RemainingFiles {
 public:
  RemainingFiles(fs::path folder, SharedKey key, std::span<const FileRecord> written)
      : folder_(std::move(folder)), key_(std::move(key)), written_(written) {}

  /// Returns false unless the file has been written.
  bool list(std::vector<FileRecord>& files, std::string_view name) const {
    const auto found = std::ranges::find(written_, name, &FileRecord::name);
    if (found != written_.end()) files.push_back(*found);
    return found != written_.end();
  }

  /// `produce` passes the content to the function that it is given, in any number of calls.
  void add(std::vector<FileRecord>& files, std::string_view name,
           const std::function<void(const model::WriteBytes&)>& produce, std::uint64_t piece_bytes = 0) const {
    if (list(files, name)) return;
    FileRecord& record = files.emplace_back(FileRecord{std::string(name), 0, piece_bytes, {}});
    StoredOutput file(folder_ / name, key_);
    ChecksumStream sum;
    produce([&](std::span<const std::byte> bytes) {
      file.write(bytes);
      while (!bytes.empty()) {
        const std::uint64_t end = (record.checksums.size() + 1) * piece_bytes;
        if (piece_bytes > 0 && record.bytes == end) {
          record.checksums.push_back(sum.digest());
          sum.restart();
          continue;
        }
        const auto some =
            piece_bytes > 0 ? bytes.first(std::min<std::uint64_t>(bytes.size(), end - record.bytes)) : bytes;
        sum.update(some);
        record.bytes += some.size();
        bytes = bytes.subspan(some.size());
      }
    });
    file.finish();
    record.checksums.push_back(sum.digest());
  }

  /// An empty array has no file.
  void add_numbers(std::vector<FileRecord>& files, std::string_view name, auto numbers) const {
    if (list(files, name) || numbers.empty()) return;
    add(files, name, std::bind_front(stream_pages, std::as_bytes(numbers)),
        model::checksum_piece_bytes(numbers.size_bytes()));
  }

  void add_ids(std::vector<FileRecord>& files, std::string_view name, const IdMap& ids) const {
    add(files, name, [&](const auto& write) { ids.write_image(true, write); });
  }

 private:
  fs::path folder_;
  SharedKey key_;
  std::span<const FileRecord> written_;
};

std::vector<FileRecord> write_seen(const RemainingFiles& out, const SeenItems& seen) {
  std::vector<FileRecord> files;
  const auto write = [&](const model::MatrixNames& names, const CompressedRows& matrix) {
    out.add_numbers(files, names.offsets, matrix.offsets);
    out.add_numbers(files, names.items, matrix.columns);
  };
  write(model::kSeenTrained, seen.trained.rows);
  out.add_numbers(files, model::kSeenValues, seen.trained.rows.values);
  write(model::kSeenUntrained, seen.untrained.items.view());
  if (seen.untrained.other_users.size() > 0) out.add_ids(files, model::kSeenUsers, seen.untrained.other_users);
  if (seen.untrained.other_items.size() > 0) {
    out.add_ids(files, model::kSeenOtherIds, seen.untrained.other_items);
    write(model::kSeenOther, seen.untrained.other_pairs.view());
  }
  if (!seen.lines) return files;
  write(model::kLines, seen.lines->by_user.rows);
  out.add_numbers(files, model::kLineValues, seen.lines->by_user.rows.values);
  out.add_numbers(files, model::kLineTimes, seen.lines->times);
  if (seen.lines->others.size() > 0)
    out.add(files, model::kOtherLines, [&](const auto& sink) { prepared::write_lines(seen.lines->others, sink); });
  return files;
}

std::vector<FileRecord> write_adjustment_files(const RemainingFiles& out, const Model& model, bool keeps_seen) {
  const Adjustments& adjustments = *model.adjustments;
  std::vector<FileRecord> files;
  const std::vector<std::byte> head = model::encode_adjustments(adjustments);
  const std::shared_ptr<const FactorTable>& items = adjustments.trained_items;
  const auto produce_items = [&](const auto& write) {
    write(head);
    if (items) model::write_packed_rows(*items, write);
  };
  out.add(files, model::kAdjustments, produce_items,
          items ? model::checksum_piece_bytes(head.size() + items->rows() * row_bytes(items->shape())) : 0);
  if (adjustments.trained_users) {
    const auto produce = [&](const auto& write) {
      for (const RowRange rows : user_batches(model)) model::write_packed_rows(adjustments.trained_users(rows), write);
    };
    out.add(files, model::kTrainedUsers, produce,
            model::checksum_piece_bytes(model.users.rows() * row_bytes(model.users.shape())));
  }
  if (keeps_seen) out.add_numbers(files, model::kSeenTimes, *adjustments.seconds);
  if (keeps_seen) out.add_numbers(files, model::kOwnCounts, adjustments.own_counts.rows.values);
  return files;
}

/// A file of factors or biases. It has a checksum for each chunk of rows, so threads can write chunks in any order.
struct RowFile {
  FileRecord record;
  StoredPlaces places;

  RowFile(const fs::path& folder, std::string_view name, RowIndex rows, std::uint64_t bytes_of_row,
          const SharedKey& key)
      : record{std::string(name), rows * bytes_of_row, chunk_rows(rows) * bytes_of_row,
               std::vector<std::uint64_t>(chunk_count(rows))},
        places(folder / name, record.bytes, record.piece_bytes, key, StoredPlaces::Open::kMake) {}

  void write(RowIndex chunk, std::span<const float> values, std::string_view what, std::vector<std::byte>& scratch) {
    require_finite(values, what, record.name);
    places.write_at(chunk * record.piece_bytes, std::as_bytes(values), scratch);
    record.checksums[chunk] = checksum(std::as_bytes(values));
  }
};

/// Returns rows of `table` without padding. They may be in `buffer`.
std::span<const float> packed_rows(const FactorTable& table, RowRange rows, std::vector<float>& buffer) {
  if (table.stride() == table.rank()) return {table.row(rows.begin).data(), rows.size() * table.stride()};
  buffer.clear();
  for (RowIndex row = rows.begin; row < rows.end; ++row)
    buffer.insert(buffer.end(), table.row(row).begin(), table.row(row).end());
  return buffer;
}

/// Writes `rows`, which are whole chunks of a side with `all_rows` rows, from a `table` that has only these rows. More
/// than 32 MiB are written on several threads.
void write_chunks(const FactorTable& table, RowRange rows, RowIndex all_rows, RowFile& factors, RowFile* biases) {
  if (rows.size() == 0) return;
  const RowIndex size = chunk_rows(all_rows);
  CONCERTO_CHECK(rows.begin % size == 0 && (rows.end % size == 0 || rows.end == all_rows), "rows of whole chunks");
  CONCERTO_CHECK(table.holds({0, rows.size()}), "rows are written that the table does not hold");
  ThreadPool pool = threads_to_move(rows.size() * row_bytes(table.shape()));
  std::vector<std::vector<float>> packed(pool.size());
  std::vector<std::vector<std::byte>> sealed(pool.size());
  pool.parallel_for((rows.size() - 1) / size + 1, 1, [&](std::size_t k, std::size_t, unsigned worker) {
    const auto chunk = static_cast<RowIndex>(rows.begin / size + k);
    const RowRange range = chunk_range(all_rows, chunk);
    const RowRange local{range.begin - rows.begin, range.end - rows.begin};
    factors.write(chunk, packed_rows(table, local, packed[worker]), "the factors", sealed[worker]);
    if (biases != nullptr)
      biases->write(chunk, table.biases().subspan(local.begin, local.size()), "the biases", sealed[worker]);
  });
}

/// Writes the factors and biases of a whole model, and returns the records of their files.
std::vector<FileRecord> write_all_rows(const Model& model, const fs::path& folder) {
  model.readership.restrict(folder);
  std::deque<RowFile> files;
  for (const Side side : {Side::kUsers, Side::kItems}) {
    const FactorTable& table = side == Side::kUsers ? model.users : model.items;
    const RowIndex all = table.rows();
    RowFile& factors = files.emplace_back(folder, names_of(side).factors, all, row_bytes(table.shape()), model.key);
    RowFile* const biases = table.shape().biases
                                ? &files.emplace_back(folder, names_of(side).biases, all, sizeof(float), model.key)
                                : nullptr;
    if (const RowReader& read = model.reader_of(side)) {
      for (const RowRange rows : cut_batches(all, table.stride() * sizeof(float)))
        write_chunks(read(rows), rows, all, factors, biases);
    } else {
      write_chunks(table, {0, all}, all, factors, biases);
    }
  }
  std::vector<FileRecord> records;
  for (RowFile& file : files) {
    file.places.finish();
    records.push_back(std::move(file.record));
  }
  return records;
}

void check_shapes(const Model& model) {
  const TableShape& users = model.users.shape();
  const TableShape& items = model.items.shape();
  CONCERTO_CHECK(users.rank == items.rank && users.rank > 0, "both tables of a model have the same rank");
  CONCERTO_CHECK(users.biases == model.objective.biases && items.biases == model.objective.biases,
                 "tables have biases where the objective has them");
  CONCERTO_CHECK(model.user_ids.size() == users.rows && model.item_ids.size() == items.rows,
                 "every row of a model has an id");
  CONCERTO_CHECK(model.item_counts.empty() || model.item_counts.size() == items.rows, "a count for each item");
}

Error saying_where_kept(const Error& error, const fs::path& kept) {
  return Error(error.code(), error.message() + "; the output is kept in " + kept.string(), error.where())
      .because(ErrorReason::kOutputKept);
}

fs::path place_to_stage(const ModelTarget& target) {
  if (!target.tag.empty()) return model::begin_version(target);
  model::require_no_versions(target.directory);
  return target.directory;
}

}  // namespace

bool model::all_finite(std::span<const float> values) {
  constexpr std::uint32_t kExponent = 0x7f800000;  // all ones in infinities and NaNs
  constexpr std::uint32_t kItsLowestBit = 0x00800000;
  std::uint32_t carries = 0;  // into the sign; with a bool instead, GCC makes no vector code of this
  for (const float value : values) carries |= (std::bit_cast<std::uint32_t>(value) & kExponent) + kItsLowestBit;
  return carries >> 31U == 0;
}

void model::require_finite(std::span<const float> values, std::string_view what, std::string_view file) {
  if (all_finite(values)) return;
  throw Error(ErrorCode::kBadInput, std::string(what) + " are not finite; the model was not written",
              std::string(file));
}

StagedModel::StagedModel(const fs::path& target) : StagedModel(ModelTarget(target)) {}

StagedModel::StagedModel(ModelTarget target)
    : target_(std::move(target)), directory_(place_to_stage(target_), model::kModelFiles) {}

void StagedModel::commit(const Model& model, const std::vector<FileRecord>& written) {
  check_shapes(model);
  Manifest manifest;
  manifest.metadata() = static_cast<const ModelMetadata&>(model);
  manifest.users = model.users.rows();
  manifest.items = model.items.rows();
  manifest.rank = model.users.rank();
  const RemainingFiles out(folder(), model.key, written);
  for (const Side side : {Side::kUsers, Side::kItems}) {
    for (const std::string_view name : {names_of(side).factors, names_of(side).biases}) out.list(manifest.files, name);
    out.add_ids(manifest.files, names_of(side).ids, side == Side::kUsers ? model.user_ids : model.item_ids);
    const SideFeatures& features = model.features_of(side);
    if (features.map) {
      out.add(manifest.feature_files, names_of(side).features,
              [&](const auto& write) { model::write_feature_image(features, write); });
    }
    if (const CompressedRows& rows = features.rows.rows; rows.rows > 0) {
      out.add(manifest.feature_files, names_of(side).row_features, [&](const auto& write) {
        for (const auto part : {std::as_bytes(rows.offsets), std::as_bytes(rows.columns), std::as_bytes(rows.values)})
          stream_pages(part, write);
      });
    }
  }
  out.add_numbers(manifest.files, model::kItemCounts, std::span(model.item_counts));
  out.add_numbers(manifest.files, model::kTrainedPairs, std::span(model.trained_pairs.lowest));
  if (model.seen && target_.keeps_seen) manifest.seen_files = write_seen(out, *model.seen);
  if (model.adjustments) manifest.adjustment_files = write_adjustment_files(out, model, !manifest.seen_files.empty());
  StoredOutput file(folder() / model::kManifestName, model.key);
  const std::string text = model::manifest_text(manifest);
  file.write(text);
  file.finish();
  model.readership.restrict(folder());
  Lineage* const lineage = target_.becomes_current ? model.lineage.get() : nullptr;
  try {
    const bool is_plain = target_.tag.empty();
    const LockFile turn(is_plain ? model::replacement_lock_path(target_.directory)
                                 : model::version_lock_path(target_.directory));
    const auto check = [&] {
      if (lineage != nullptr) lineage->require_current(target_.directory);
      if (is_plain) model::require_no_versions(target_.directory);  // which another run may have put there meanwhile
    };
    check();
    if (!is_plain) {
      model::commit_version(folder(), target_, check);
    } else if (storage::is_remote(target_.directory)) {
      storage::publish_directory(folder(), target_.directory, check);
      model::require_no_versions(target_.directory);  // They would hide this model.
    } else {
      directory_.commit();
    }
    if (lineage != nullptr) lineage->record_digest(target_.directory, checksum(std::as_bytes(std::span(text))));
  } catch (const Error& error) {
    // The workers of a job upload large files directly. They then write the model again to keep it.
    const auto is_staged = [this](const FileRecord& one) { return storage::is_file(folder() / one.name); };
    if (!storage::is_remote(target_.directory) || !std::ranges::all_of(written, is_staged) ||
        error.reason() == ErrorReason::kSuperseded)
      throw;
    throw saying_where_kept(error, storage::move_to_recovery_folder(folder(), target_.directory));
  }
}

void save_model(const Model& model, const fs::path& path) {
  save_model(model, ModelTarget(path));
}

void save_model(const Model& model, const ModelTarget& target) {
  const storage::ExtendedRetryScope patience;
  check_shapes(model);
  std::optional<StagedModel> staged;
  try {
    require_key_to_follow(target.directory, model.key);
    staged.emplace(target);
  } catch (const Error& error) {
    if (!storage::is_remote(target.directory) || error.code() != ErrorCode::kIo) throw;
    ModelTarget local(storage::create_recovery_folder(target.directory));
    local.keeps_seen = target.keeps_seen;
    staged.emplace(local);
    staged->commit(model, write_all_rows(model, staged->folder()));
    throw saying_where_kept(error, local.directory);
  }
  staged->commit(model, write_all_rows(model, staged->folder()));
}

void require_key_to_follow(const fs::path& path, const SharedKey& key) {
  fs::path folder;
  try {
    folder = model_folder(path);
  } catch (const Error&) {
    return;  // no version is current
  }
  require_no_fall_back(storage::resolve_contents(folder) / model::kManifestName, path, key);
}

void check_model_target(const fs::path& path) {
  model::require_no_versions(path);
  require_replaceable(path, model::kModelFiles);
}

}  // namespace concerto
