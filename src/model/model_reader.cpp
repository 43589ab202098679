// Reads and verifies a model directory. It checks the manifest first, then each file's length before allocating memory
// for it, and then the checksum of every byte that is read.
#include "model/model_reader.hpp"

#include <algorithm>
#include <cmath>
#include <cstring>
#include <map>
#include <new>
#include <utility>

#include <fmt/format.h>

#include "concerto/base/error.hpp"

#include "base/checksum.hpp"
#include "base/system/pages.hpp"
#include "data/input_lines.hpp"
#include "data/prepared/stored_lines.hpp"
#include "io/encryption/stored_file.hpp"
#include "io/storage/listing_cache.hpp"
#include "io/storage/readership.hpp"
#include "io/storage/remote_directory.hpp"
#include "io/storage/requests.hpp"
#include "io/storage/storage.hpp"
#include "model/adjustments.hpp"
#include "model/feature_map.hpp"
#include "model/manifest.hpp"
#include "model/model_files.hpp"
#include "model/version_files.hpp"

namespace concerto {

StoredInput model::open_manifest(const std::filesystem::path& folder) {
  // Twice the size of the chunk checksums for two factor matrices with the maximum number of rows.
  constexpr std::uintmax_t kMostManifestBytes = std::uintmax_t{1} << 29U;
  const std::filesystem::path file = folder / kManifestName;
  const storage::Entry manifest = storage::status(file);
  if (manifest.kind != storage::Kind::kFile) {
    const storage::Kind kind = storage::status(folder).kind;
    const char* const other = kind == storage::Kind::kNone ? "no such model" : "not a model directory";
    throw Error(ErrorCode::kBadInput,
                kind == storage::Kind::kDirectory ? "not a model directory: manifest.json is missing" : other,
                folder.string());
  }
  if (manifest.size > kMostManifestBytes) {
    throw Error(ErrorCode::kCorrupt, "file is too large to be a manifest", file.string());
  }
  return StoredInput(file);
}

Readership model::readership_of(const std::filesystem::path& folder) {
  Readership all(folder);
  if (folder.parent_path().filename() == kVersionsFolder) all &= Readership(folder / "../..");
  return all;
}

class ModelReader::Impl {
 public:
  Impl(const std::filesystem::path& folder, Arrays arrays)
      : folder_(storage::resolve_contents(folder)), uses_mmap_(arrays == Arrays::kMapped) {
    const storage::ListingCache listings;
    const StoredInput file = model::open_manifest(folder_);

    key_ = file.key();

    manifest_ = model::parse_manifest(file.text(), (folder_ / model::kManifestName).string());
    readership_ = storage::note_source(model::readership_of(folder));
    check_file_list();
    prefetch_files();
    for (const Side side : {Side::kUsers, Side::kItems}) open_side(side);
    open_array_file(model::kItemCounts, sizeof(std::uint32_t), manifest_.items, manifest_.items);
    open_array_file(model::kTrainedPairs, sizeof(std::uint64_t), 0, PairSample::kMost);
    open_array_file(model::kTrainedUsers, row_bytes(), manifest_.users, manifest_.users);
    for (const std::string_view name : {model::kAdjustments, model::kSeenTimes, model::kOwnCounts}) {
      if (const model::FileRecord* const listed = find_record(name)) open(name, listed->bytes, 1);
    }
    for (const std::string_view name : model::kSeenFiles) {
      if (const model::FileRecord* const listed = find_record(name)) open(name, listed->bytes, 1);
    }
  }

  [[nodiscard]] std::uint64_t digest() const noexcept { return manifest_.digest; }
  [[nodiscard]] TableShape shape(Side side) const noexcept {
    return {side == Side::kUsers ? manifest_.users : manifest_.items, manifest_.rank, manifest_.objective.biases};
  }
  [[nodiscard]] RowIndex piece_rows(Side side) const noexcept { return piece_rows_[static_cast<std::size_t>(side)]; }

  [[nodiscard]] Model without_factors(RowReader* trained_items) const {
    Model result;
    result.metadata() = static_cast<const ModelMetadata&>(manifest_);
    result.user_ids = ids(Side::kUsers);
    result.item_ids = ids(Side::kItems);
    result.item_counts = read_array<std::uint32_t>(model::kItemCounts);
    result.trained_pairs.lowest = read_array<std::uint64_t>(model::kTrainedPairs);
    result.key = key_;
    result.readership = readership_;
    if (files_.contains(model::kAdjustments)) mutable_adjustments(result) = read_adjustments(trained_items);
    for (const Side side : {Side::kUsers, Side::kItems}) {
      const std::string_view name = model::names_of(side).features;
      if (!files_.contains(name)) continue;
      result.features[static_cast<std::size_t>(side)] =
          model::read_feature_image(read_content(name).bytes(), shape(side), (folder_ / name).string());
    }
    return result;
  }

  [[nodiscard]] std::shared_ptr<const SeenItems> seen(SeenPart part) const {
    if (part == SeenPart::kNone || manifest_.seen_files.empty()) return nullptr;
    auto seen = std::make_shared<SeenItems>();
    seen->trained = read_seen_trained(part == SeenPart::kPairsAndValues);
    if (part == SeenPart::kPairsAndValues && files_.contains(model::kLines.offsets)) seen->lines = read_input_lines();
    UserItems& untrained = seen->untrained;
    const auto read_ids = [this](std::string_view name) {
      return files_.contains(name) ? IdMap::deserialize(read_array<std::byte>(name), (folder_ / name).string())
                                   : IdMap();
    };
    const auto read_pairs = [&](const model::MatrixNames& names, RowIndex columns) {
      const std::uint64_t rows = std::uint64_t{manifest_.users} + untrained.other_users.size();
      CompressedMatrix pairs{static_cast<RowIndex>(rows),
                             columns,
                             read_array<EntryIndex>(names.offsets),
                             read_array<RowIndex>(names.items),
                             {}};
      check_seen(pairs.view(), names, rows);
      return pairs;
    };
    untrained.other_users = read_ids(model::kSeenUsers);
    if (untrained.other_users.size() > 0 || files_.contains(model::kSeenUntrained.offsets))
      untrained.items = read_pairs(model::kSeenUntrained, manifest_.items);
    untrained.other_items = read_ids(model::kSeenOtherIds);
    if (untrained.other_items.size() > 0)
      untrained.other_pairs = read_pairs(model::kSeenOther, untrained.other_items.size());
    return seen;
  }

  void read_row_features(Side side, SideFeatures& features) const {
    const std::string_view name = model::names_of(side).row_features;
    if (!files_.contains(name) || !features.map) return;
    features.rows = SharedRows(model::read_row_features(read_content(name).bytes(), shape(side).rows,
                                                        features.map->weights.rows(), (folder_ / name).string()));
  }

  /// Returns a reader for the unadjusted user factors. The whole file is verified now, even if it is read later,
  /// because its checksummed pieces are not aligned with rows.
  [[nodiscard]] RowReader trained_users() const {
    if (!files_.contains(model::kTrainedUsers)) return {};
    const std::string where = (folder_ / model::kTrainedUsers).string();
    if (!uses_mmap_) {
      return [all = std::make_shared<const MappedFile>(read_content(model::kTrainedUsers)), size = row_bytes(),
              rank = manifest_.rank, where](RowRange rows) {
        return model::read_packed_rows(all->bytes().subspan(rows.begin * size, rows.size() * size), rank, where);
      };
    }
    const File& file = files_.at(model::kTrainedUsers);
    const auto read = [input = file.input, size = row_bytes()](RowRange rows) {
      return MappedFile::in_memory(rows.size() * size, [&](auto bytes) { input->read_at(rows.begin * size, bytes); });
    };
    constexpr std::uint64_t kReadBytes = std::uint64_t{4} << 20U;
    std::vector<std::byte> bytes;
    for (std::uint64_t piece = 0, at = 0; at < file.listed->bytes; ++piece) {
      ChecksumStream sum;
      for (const std::uint64_t end = std::min(file.listed->bytes, at + file.piece_bytes()); at < end;
           at += bytes.size()) {
        bytes.resize(std::min(kReadBytes, end - at));
        file.input->read_at(at, bytes);
        sum.update(bytes);
      }
      if (sum.digest() != file.listed->checksums[piece]) throw_corrupt(model::kTrainedUsers, kWrongChecksum);
    }
    return [read, rank = manifest_.rank, where](RowRange rows) {
      return model::read_packed_rows(read(rows).bytes(), rank, where);
    };
  }

  void read_users_and_times(const SeenItems* seen, Adjustments& adjustments) const {
    adjustments.trained_users = trained_users();
    if (seen == nullptr || !files_.contains(model::kSeenTimes)) return;
    const auto contents = std::make_shared<std::vector<MappedFile>>();
    const std::span<const double> seconds = load_array_view<double>(model::kSeenTimes, *contents);
    if (seconds.size() != seen->trained.rows.entries() ||
        !std::ranges::all_of(seconds, [](double time) { return std::isfinite(time); }))
      throw_corrupt(model::kSeenTimes, "file does not have a finite time for each interaction");
    drop_file_pages(std::as_bytes(seconds));
    adjustments.seconds = {seconds, contents};
  }

  void read_repeat_counts(Model& model) const {
    if (!files_.contains(model::kOwnCounts) || (!model.seen && adjustments_of(model).repeats.weight == 0.0)) return;
    const auto both = std::make_shared<std::pair<SharedRows, std::vector<MappedFile>>>();
    both->first = model.seen ? model.seen->trained : read_seen_trained(false);
    CompressedRows counts = both->first.rows;
    counts.values = load_array_view<float>(model::kOwnCounts, both->second);
    if (counts.values.size() != counts.columns.size() || !model::all_finite(counts.values))
      throw_corrupt(model::kOwnCounts, "file does not have a finite count for each interaction");
    drop_file_pages(std::as_bytes(counts.values));
    mutable_adjustments(model).own_counts = {counts, both};
  }

  [[nodiscard]] std::uint64_t seen_bytes(SeenPart part) const {
    std::uint64_t bytes = 0;
    for (const model::FileRecord& file : manifest_.adjustment_files) {
      if (file.name == model::kOwnCounts && uses_mmap_ && !key_) continue;
      const bool is_loaded = file.name == model::kSeenTimes ? part == SeenPart::kPairsAndValues && (!uses_mmap_ || key_)
                                                            : file.name != model::kTrainedUsers;
      if (is_loaded) bytes += file.bytes;
    }
    for (const model::FileRecord& file : manifest_.seen_files) {
      const bool is_of_lines = file.name.starts_with("seen_lines");
      const bool is_mapped = uses_mmap_ && !key_ && (file.name.starts_with("seen_trained") || is_of_lines);
      if (!is_mapped &&
          part >= (file.name == model::kSeenValues || is_of_lines ? SeenPart::kPairsAndValues : SeenPart::kPairs))
        bytes += file.bytes;
    }
    return bytes;
  }

  [[nodiscard]] IdMap ids(Side side) const {
    const std::string_view name = model::names_of(side).ids;
    IdMap map = IdMap::of_image(read_content(name), (folder_ / name).string());
    if (map.size() != shape(side).rows) {
      throw_corrupt(name, fmt::format("file contains {} ids, but the model has {} rows", map.size(), shape(side).rows));
    }
    return map;
  }

  [[nodiscard]] FactorTable rows(Side side, RowRange rows) const {
    FactorTable table = allocate_table({rows.size(), manifest_.rank, manifest_.objective.biases});
    constexpr std::uint64_t kRequestBytes = std::uint64_t{8} << 20U;
    const bool is_remote = storage::is_remote(folder_);
    const std::uint64_t pieces_at_once = is_remote ? kRequestBytes / row_bytes() / piece_rows(side) : 1;
    const std::uint64_t step = piece_rows(side) * std::max<std::uint64_t>(pieces_at_once, 1);
    const auto read = [&](std::size_t piece) {
      const std::uint64_t begin = rows.begin + piece * step;
      const RowRange own{static_cast<RowIndex>(begin),
                         static_cast<RowIndex>(std::min<std::uint64_t>(begin + step, rows.end))};
      read_piece(model::names_of(side), own, own.begin - rows.begin, table);
    };
    const std::size_t count = (rows.size() + step - 1) / step;
    if (is_remote) {
      storage::run_concurrently(folder_, count, read);
    } else {
      threads_to_move(rows.size() * row_bytes()).parallel_for(count, 1, [&](std::size_t k, std::size_t, unsigned) {
        read(k);
      });
    }
    return table;
  }

 private:
  static constexpr const char* kWrongChecksum = "file is corrupt: its checksum does not match the manifest";

  struct File {
    const model::FileRecord* listed;
    std::shared_ptr<const StoredInput> input;
    std::uint64_t unit;  ///< The bytes per row for factors and biases, and 1 for other files.
    [[nodiscard]] std::uint64_t piece_bytes() const noexcept {
      return listed->piece_bytes == 0 ? std::max(listed->bytes, unit) : listed->piece_bytes;
    }
  };

  [[nodiscard]] std::uint64_t row_bytes() const noexcept { return std::uint64_t{manifest_.rank} * sizeof(float); }

  [[noreturn]] void throw_corrupt(std::string_view name, const std::string& problem) const {
    throw Error(ErrorCode::kCorrupt, problem, (folder_ / name).string());
  }

  /// Returns the manifest's record of a file, or null if it is not listed.
  [[nodiscard]] const model::FileRecord* find_record(std::string_view name) const {
    const auto& files = std::ranges::count(model::kSeenFiles, name) > 0 ? manifest_.seen_files
                        : name.starts_with("adjustment")                ? manifest_.adjustment_files
                        : name.ends_with("_features.bin")               ? manifest_.feature_files
                                                                        : manifest_.files;
    const auto found = std::ranges::find(files, name, &model::FileRecord::name);
    return found == files.end() ? nullptr : &*found;
  }

  /// If `trained_items` is not null, it gets a reader in place of `Adjustments::trained_items`.
  [[nodiscard]] Adjustments read_adjustments(RowReader* trained_items) const {
    const std::string where = (folder_ / model::kAdjustments).string();
    const auto file = std::make_shared<const MappedFile>(read_content(model::kAdjustments));
    std::span<const std::byte> items = file->bytes();
    Adjustments adjustments = model::decode_adjustments(items, shape(Side::kItems), where);
    if (items.empty()) return adjustments;
    const auto read = [file, items, size = row_bytes(), rank = manifest_.rank, where](RowRange rows) {
      FactorTable table = model::read_packed_rows(items.subspan(rows.begin * size, rows.size() * size), rank, where);
      drop_file_pages(file->bytes());
      return table;
    };
    if (trained_items != nullptr) {
      *trained_items = read;
    } else {
      adjustments.trained_items = std::make_shared<const FactorTable>(read({0, manifest_.items}));
    }
    return adjustments;
  }

  /// Returns the verified content of a file, or empty content if the model has no such file.
  [[nodiscard]] MappedFile read_content(std::string_view name) const {
    const auto found = files_.find(name);
    if (found == files_.end()) return {};
    MappedFile file = IdMap::image_in(*found->second.input, uses_mmap_);
    verify(found->second, 0, file.bytes());
    return file;
  }

  template <class Number>
  [[nodiscard]] std::span<const Number> load_array_view(std::string_view name,
                                                        std::vector<MappedFile>& contents) const {
    const std::span<const std::byte> bytes = contents.emplace_back(read_content(name)).bytes();
    if (bytes.size() % sizeof(Number) != 0) throw_corrupt(name, "file ends within a number");
    return {reinterpret_cast<const Number*>(bytes.data()), bytes.size() / sizeof(Number)};
  }

  /// Reads a matrix by user, with the values in the file `values` if there is one. `contents` keeps it alive.
  [[nodiscard]] CompressedRows read_rows(const model::MatrixNames& names, std::string_view values, RowIndex users,
                                         std::vector<MappedFile>& contents) const {
    CompressedRows rows{users, manifest_.items, load_array_view<EntryIndex>(names.offsets, contents),
                        load_array_view<RowIndex>(names.items, contents), load_array_view<float>(values, contents)};
    check_seen(rows, names, users);
    if (!rows.values.empty() && (rows.values.size() != rows.columns.size() || !model::all_finite(rows.values)))
      throw_corrupt(values, "file does not have a finite value for each interaction");
    for (const MappedFile& file : contents) drop_file_pages(file.bytes());
    return rows;
  }

  [[nodiscard]] SharedRows read_seen_trained(bool with_values) const {
    const auto contents = std::make_shared<std::vector<MappedFile>>();
    return {read_rows(model::kSeenTrained, with_values ? model::kSeenValues : "", manifest_.users, *contents),
            contents};
  }

  [[nodiscard]] std::shared_ptr<const InputLines> read_input_lines() const {
    const auto contents = std::make_shared<std::vector<MappedFile>>();
    auto lines = std::make_shared<InputLines>();
    lines->times = load_array_view<std::int64_t>(model::kLineTimes, *contents);
    lines->by_user = {read_rows(model::kLines, model::kLineValues, manifest_.users, *contents), contents};
    if (!lines->times.empty() && lines->times.size() != lines->by_user.rows.entries())
      throw_corrupt(model::kLineTimes, "file does not have a time for each line");
    if (!files_.contains(model::kOtherLines)) return lines;
    const auto others = std::make_shared<const MappedFile>(read_content(model::kOtherLines));
    lines->others =
        prepared::open_lines(PreparedDirectory::BlockReader::of(others), 0, (folder_ / model::kOtherLines).string())
            .read_all();
    return lines;
  }

  /// Checks all invariants that code relies on in a matrix of seen items.
  void check_seen(const CompressedRows& matrix, const model::MatrixNames& names, std::uint64_t rows) const {
    if (rows > kMaxRows || matrix.offsets.size() != rows + 1 || matrix.offsets.front() != 0 ||
        matrix.offsets.back() != matrix.columns.size() || !std::ranges::is_sorted(matrix.offsets)) {
      throw_corrupt(names.offsets, "the offsets do not match the model's users and their items");
    }
    for (RowIndex row = 0; row < matrix.rows; ++row) {
      const std::span<const RowIndex> items = matrix.row_columns(row);
      unsigned descents = 0;  // Unlike is_sorted(), this loop is vectorized.
      for (std::size_t k = 1; k < items.size(); ++k) descents |= items[k] < items[k - 1] ? 1U : 0U;
      if (items.empty() || (descents == 0 && items.back() < matrix.column_count)) continue;
      throw_corrupt(names.items, fmt::format("the items of row {} are out of order or out of range", row));
    }
  }

  void check_file_list() const {
    std::vector<std::string_view> expected;
    for (const model::SideNames* side : {&model::kUserFiles, &model::kItemFiles}) {
      expected.push_back(side->factors);
      expected.push_back(side->ids);
      if (manifest_.objective.biases) expected.push_back(side->biases);
    }
    for (const model::FileRecord& file : manifest_.files) {
      if (file.name == model::kItemCounts || file.name == model::kTrainedPairs) continue;
      if (std::erase(expected, file.name) == 0) {
        throw_corrupt(model::kManifestName, fmt::format("the manifest lists an unexpected file, {}", file.name));
      }
    }
    if (!expected.empty())
      throw_corrupt(model::kManifestName, fmt::format("the manifest does not list {}", expected.front()));
  }

  void prefetch_files() const {
    std::vector<std::filesystem::path> paths;
    for (const std::string_view name : model::kModelFiles) {
      if (find_record(name) != nullptr) paths.push_back(folder_ / name);
    }
    storage::prefetch_objects(paths);
  }

  void open_side(Side side) {
    const model::SideNames& names = model::names_of(side);
    const std::uint64_t rows = shape(side).rows;
    const auto rows_of_piece = [rows](const File& file) {
      return static_cast<RowIndex>(std::min(file.piece_bytes() / file.unit, std::max<std::uint64_t>(rows, 1)));
    };
    const RowIndex step = rows_of_piece(open(names.factors, rows * row_bytes(), row_bytes()));
    if (manifest_.objective.biases && rows_of_piece(open(names.biases, rows * sizeof(float), sizeof(float))) != step) {
      throw_corrupt(model::kManifestName,
                    fmt::format("the manifest lists different chunk sizes for {} and {}", names.biases, names.factors));
    }
    piece_rows_[static_cast<std::size_t>(side)] = step;
    open(names.ids, find_record(names.ids)->bytes, 1);
    for (const std::string_view name : {names.features, names.row_features}) {
      if (const model::FileRecord* const listed = find_record(name)) open(name, listed->bytes, 1);
    }
  }

  /// Opens a file that must hold `least` to `most` numbers of `size` bytes each. Does nothing if the manifest does not
  /// list it.
  void open_array_file(std::string_view name, std::uint64_t size, std::uint64_t least, std::uint64_t most) {
    const model::FileRecord* const listed = find_record(name);
    if (listed == nullptr) return;
    if (listed->bytes / size < least || listed->bytes / size > most || listed->bytes % size != 0) {
      throw_corrupt(model::kManifestName,
                    fmt::format("the manifest lists {} bytes for {}, which does not match the model's shape",
                                listed->bytes, name));
    }
    open(name, listed->bytes, 1);
  }

  /// Opens a file, and checks its length and its number of checksums against `expected_bytes` and the manifest.
  const File& open(std::string_view name, std::uint64_t expected_bytes, std::uint64_t unit) {
    const std::filesystem::path path = folder_ / name;
    if (!storage::is_file(path))
      throw_corrupt(name, storage::is_present(path) ? "not a regular file" : "file is missing");
    const File& file =
        files_.emplace(name, File{find_record(name), std::make_shared<const StoredInput>(path), unit}).first->second;
    const model::FileRecord& listed = *file.listed;
    file.input->require_like(key_);
    if (listed.bytes != expected_bytes) {
      throw_corrupt(model::kManifestName,
                    fmt::format("the manifest lists {} bytes for {}, but the model's shape requires {}", listed.bytes,
                                name, expected_bytes));
    }
    if (file.input->size() != listed.bytes) {
      throw_corrupt(name,
                    fmt::format("file has {} bytes, but the manifest lists {}", file.input->size(), listed.bytes));
    }
    const std::uint64_t step = file.piece_bytes();
    const std::uint64_t pieces = listed.piece_bytes == 0 ? 1 : (listed.bytes + step - 1) / step;
    if (listed.checksums.size() != pieces || step % unit != 0) {
      throw_corrupt(
          model::kManifestName,
          fmt::format("the manifest lists {} chunks of {} bytes for {}, which does not match its size of {} bytes",
                      listed.checksums.size(), listed.piece_bytes, name, listed.bytes));
    }
    return file;
  }

  /// Reads from `offset` into `bytes`, and verifies the checksums. The range must consist of whole checksummed pieces.
  void read_verified(const File& file, std::uint64_t offset, std::span<std::byte> bytes) const {
    file.input->read_at(offset, bytes);
    verify(file, offset, bytes);
  }

  void verify(const File& file, std::uint64_t offset, std::span<const std::byte> bytes) const {
    const std::uint64_t step = file.piece_bytes();
    for (std::uint64_t at = 0; at < bytes.size(); at += step) {
      const auto piece = bytes.subspan(at, std::min<std::uint64_t>(step, bytes.size() - at));
      if ((file.unit == 1 || step == file.listed->bytes ? streamed_checksum(piece) : checksum(piece)) ==
          file.listed->checksums[(offset + at) / step])
        continue;
      throw_corrupt(file.listed->name,
                    file.unit == 1 || file.listed->checksums.size() == 1
                        ? kWrongChecksum
                        : fmt::format("file is corrupt: the checksum of rows {} to {} does not match the manifest",
                                      (offset + at) / file.unit, (offset + at + piece.size()) / file.unit));
    }
  }

  /// Reads and verifies a whole file as an array. Returns an empty array if the model has no such file.
  template <class Number>
  [[nodiscard]] std::vector<Number> read_array(std::string_view name) const {
    const auto found = files_.find(name);
    if (found == files_.end()) return {};
    if (found->second.listed->bytes % sizeof(Number) != 0) throw_corrupt(name, "file ends within a number");
    std::vector<Number> numbers(found->second.listed->bytes / sizeof(Number));
    read_verified(found->second, 0, std::as_writable_bytes(std::span(numbers)));
    return numbers;
  }

  /// Reads `rows` into `table`, starting at row `place`. They are read unpadded, as in the file, and then spread out in
  /// place to make room for the padding.
  void read_piece(const model::SideNames& names, RowRange rows, RowIndex place, FactorTable& table) const {
    const std::size_t rank = table.rank();
    const std::span<float> packed(table.row(place).data(), rows.size() * rank);
    read_verified(files_.at(names.factors), rows.begin * row_bytes(), std::as_writable_bytes(packed));
    for (RowIndex row = 0, checked = model::all_finite(packed) ? 0 : rows.size(); row < checked; ++row) {
      if (model::all_finite(packed.subspan(row * rank, rank))) continue;
      throw_corrupt(names.factors, fmt::format("row {} is not finite", rows.begin + row));
    }
    for (RowIndex row = rows.size(); table.stride() != rank && row-- > 0;) {
      float* const to = table.row(place + row).data();
      std::memmove(to, packed.data() + row * rank, row_bytes());
      std::fill(to + rank, to + table.stride(), 0.0F);
    }
    if (!table.shape().biases) return;
    const std::span<float> biases = table.biases().subspan(place, rows.size());
    read_verified(files_.at(names.biases), std::uint64_t{rows.begin} * sizeof(float), std::as_writable_bytes(biases));
    if (!model::all_finite(biases)) throw_corrupt(names.biases, "a bias is not finite");
  }

  [[nodiscard]] FactorTable allocate_table(const TableShape& shape) const {
    try {
      return FactorTable::for_overwrite(shape);
    } catch (const std::bad_alloc&) {
      throw Error(ErrorCode::kOutOfMemory,
                  fmt::format("out of memory: a factor matrix needs {} bytes", FactorTable::bytes(shape)),
                  folder_.string());
    }
  }

  std::filesystem::path folder_;
  bool uses_mmap_;
  SharedKey key_;
  Readership readership_;

  model::Manifest manifest_;
  std::map<std::string_view, File> files_;
  std::array<RowIndex, 2> piece_rows_{};  ///< Indexed by `Side`.
};

ModelReader::ModelReader(const std::filesystem::path& folder) : ModelReader(folder, Arrays::kInMemory) {}
ModelReader::ModelReader(const std::filesystem::path& folder, Arrays arrays)
    : impl_(std::make_unique<Impl>(folder, arrays)) {}
ModelReader::~ModelReader() = default;
ModelReader::ModelReader(ModelReader&&) noexcept = default;

std::uint64_t ModelReader::digest() const noexcept {
  return impl_->digest();
}
TableShape ModelReader::shape(Side side) const noexcept {
  return impl_->shape(side);
}
RowIndex ModelReader::piece_rows(Side side) const noexcept {
  return impl_->piece_rows(side);
}
Model ModelReader::without_factors(RowReader* trained_items) const {
  return impl_->without_factors(trained_items);
}
RowReader ModelReader::trained_users() const {
  return impl_->trained_users();
}
std::shared_ptr<const SeenItems> ModelReader::seen(SeenPart part) const {
  return impl_->seen(part);
}
void ModelReader::read_training_data(SeenPart part, Model& model) const {
  model.seen = seen(part);
  impl_->read_repeat_counts(model);
  if (part != SeenPart::kPairsAndValues) return;
  if (model.adjustments) impl_->read_users_and_times(model.seen.get(), mutable_adjustments(model));
  for (const Side side : {Side::kUsers, Side::kItems})
    impl_->read_row_features(side, model.features[static_cast<std::size_t>(side)]);
}
std::uint64_t ModelReader::seen_bytes(SeenPart part) const {
  return impl_->seen_bytes(part);
}
IdMap ModelReader::ids(Side side) const {
  return impl_->ids(side);
}
FactorTable ModelReader::rows(Side side, RowRange rows) const {
  return impl_->rows(side, rows);
}

}  // namespace concerto
