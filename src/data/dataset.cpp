// Data sets in memory and in prepared directories, which are mapped whole or opened for shares of them. The files are
// described in prepared/README.md.
#include "data/dataset.hpp"

#include <algorithm>
#include <mutex>
#include <optional>

#include "concerto/base/error.hpp"

#include "base/system/pages.hpp"
#include "data/partition.hpp"
#include "data/prepared/prepared_directory.hpp"
#include "data/prepared/prepared_header.hpp"
#include "io/storage/remote_directory.hpp"
#include "io/storage/storage.hpp"

namespace concerto {

/// What an opened data set reads from: row lengths at once, id maps when they are asked for, entries each time.
class OpenedData {
 public:
  explicit OpenedData(std::shared_ptr<const PreparedDirectory> files)
      : files_(std::move(files)), by_user_(files_->by_user()), by_item_(files_->by_item()) {}

  [[nodiscard]] const PreparedDirectory::Matrix& matrix(Side side) const noexcept {
    return side == Side::kUsers ? by_user_ : by_item_;
  }
  [[nodiscard]] const PreparedDirectory& files() const noexcept { return *files_; }
  [[nodiscard]] const IdMap& ids(Side side) const {
    const std::scoped_lock lock(reading_ids_);
    std::optional<IdMap>& map = side == Side::kUsers ? users_ : items_;
    if (!map) {
      map = files_->ids(side);
      map->set_used(matrix(side).lengths);
      drop_file_pages(matrix(side).offsets.bytes());
    }
    return *map;
  }

 private:
  std::shared_ptr<const PreparedDirectory> files_;
  PreparedDirectory::Matrix by_user_;
  PreparedDirectory::Matrix by_item_;
  mutable std::mutex reading_ids_;
  mutable std::optional<IdMap> users_;
  mutable std::optional<IdMap> items_;
};

namespace {

namespace fs = std::filesystem;

using prepared::Header;

/// The held-out part of an opened directory.
class PreparedHeldOut : public SharedHeldOut::Source {
 public:
  PreparedHeldOut(std::shared_ptr<const PreparedDirectory> directory, const std::string& name,
                  std::uint64_t unknown_users)
      : directory_(std::move(directory)),
        known_(directory_->part(name)),
        unknown_(directory_->unknown_of(name)),
        unknown_users_(unknown_users) {}

  [[nodiscard]] HeldOutFacts facts() const override {
    HeldOutFacts facts{.unknown_entries = unknown_.entries.size()};
    facts.has_known_user =
        std::ranges::any_of(unknown_.entries, [](UnknownEntry entry) { return entry.user != kNoRow; });
    facts.users = known_.lengths.rows;
    facts.items = known_.column_count;
    facts.known_entries = known_.lengths.entries();
    facts.unknown_users = unknown_users_;
    facts.has_known_user = facts.has_known_user || facts.known_entries > 0;
    facts.known_users = directory_->rows_with_entries(known_);
    drop_pages();
    return facts;
  }
  [[nodiscard]] HeldOut local_part(std::span<const RowRange> users, bool takes_unknown,
                                   bool with_values) const override {
    HeldOut part{directory_->local_rows(known_, users, with_values),
                 unknown_of_users(unknown_.entries, users, takes_unknown)};
    drop_pages();
    return part;
  }

 private:
  void drop_pages() const {
    for (const MappedFile* file : {&known_.offsets, &unknown_.file}) drop_file_pages(file->bytes());
  }

  std::shared_ptr<const PreparedDirectory> directory_;
  PreparedDirectory::Matrix known_;
  PreparedDirectory::UnknownEntries unknown_;
  std::uint64_t unknown_users_;
};

Dataset::Opened with_stored_parts(Dataset dataset, const std::shared_ptr<const PreparedDirectory>& files) {
  const Header& header = files->header();
  return {std::move(dataset), prepared::open_part(files, prepared::kTestPart, header.test_unknown_users),
          header.merging, header.has_times};
}

}  // namespace

Dataset::Dataset(IdMap users, IdMap items, CompressedMatrix by_user, CompressedMatrix by_item, EntryTimes times)
    : users_(std::move(users)),
      items_(std::move(items)),
      by_user_(std::move(by_user)),
      by_item_(std::move(by_item)),
      times_(std::move(times)),
      by_user_view_(by_user_.view()),
      by_item_view_(by_item_.view()),
      has_values_(!by_user_.values.empty()) {
  CONCERTO_CHECK(by_user_.rows == users_.size() && by_user_.column_count == items_.size(), "a row for each user");
  CONCERTO_CHECK(by_item_.rows == items_.size() && by_item_.column_count == users_.size(), "a row for each item");
  CONCERTO_CHECK(by_user_.columns.size() == by_item_.columns.size(), "both orientations hold the same entries");
  CONCERTO_CHECK(times_.places.empty() || times_.times.size() == times_.places.size(), "a time has a place");
  CONCERTO_CHECK(times_.empty() || times_.times.size() == by_user_.columns.size(), "all or no times");
  users_.set_used(by_user_view_);
  items_.set_used(by_item_view_);
}

SharedRows Dataset::share_by_user() && {
  Dataset all = std::move(*this);
  if (!all.mappings_.empty())
    return {all.by_user(), std::make_shared<const std::vector<MappedFile>>(std::move(all.mappings_))};
  if (all.by_user().values.empty()) all.by_user_.values = {};
  return SharedRows(std::move(all.by_user_));
}

void Dataset::check_target(const fs::path& directory, const SharedKey& key) {
  require_no_fall_back(storage::resolve_contents(directory) / prepared::kHeaderName, directory, key);
  require_replaceable(directory, prepared::kFileNames);
}

bool Dataset::is_prepared(const fs::path& path) {
  return storage::is_file(storage::resolve_contents(path) / prepared::kHeaderName);
}

Dataset::Opened Dataset::map(const fs::path& directory, ThreadPool& pool, bool is_streamed) {
  const auto opened = std::make_shared<const PreparedDirectory>(directory, pool);
  const PreparedDirectory& files = *opened;
  Dataset dataset;
  dataset.users_ = files.ids(Side::kUsers);
  dataset.items_ = files.ids(Side::kItems);
  dataset.is_streamed_ = is_streamed;
  const auto mapped = [&](PreparedDirectory::Matrix matrix) {
    const CompressedRows rows = files.map(matrix, is_streamed, dataset.mappings_);
    dataset.mappings_.push_back(std::move(matrix.offsets));
    return rows;
  };
  dataset.by_user_view_ = mapped(files.by_user());
  dataset.by_item_view_ = mapped(files.by_item());
  dataset.users_.set_used(dataset.by_user_view_);
  dataset.items_.set_used(dataset.by_item_view_);
  dataset.has_values_ = !dataset.by_user_view_.values.empty();
  return with_stored_parts(std::move(dataset), opened);
}

Dataset::Opened Dataset::open(const fs::path& directory, ThreadPool& pool) {
  return open(std::make_shared<const PreparedDirectory>(directory, pool));
}

Dataset::Opened Dataset::open(const std::shared_ptr<const PreparedDirectory>& files) {
  const Header& header = files->header();
  Dataset dataset;
  const auto source = std::make_shared<const OpenedData>(files);
  const auto lengths_alone = [](const PreparedDirectory::Matrix& matrix) {
    return CompressedRows{matrix.lengths.rows, matrix.column_count, matrix.lengths.offsets, {}, {}};
  };
  dataset.by_user_view_ = lengths_alone(source->matrix(Side::kUsers));
  dataset.by_item_view_ = lengths_alone(source->matrix(Side::kItems));
  dataset.has_values_ = header.has_values && header.entries > 0;
  dataset.source_ = source;
  return with_stored_parts(std::move(dataset), files);
}

SharedHeldOut prepared::open_part(const std::shared_ptr<const PreparedDirectory>& files, const std::string& name,
                                  std::uint64_t unknown_users) {
  if (name == kTestPart ? !files->header().has_test : !files->has_file(name + ".offsets")) return {};
  return SharedHeldOut(std::make_shared<const PreparedHeldOut>(files, name, unknown_users));
}

const IdMap& Dataset::ids(Side side) const {
  return source_->ids(side);
}

CompressedMatrix Dataset::rows(Side side, std::span<const RowRange> rows) const {
  return LocalRows().spread(local_rows(side, rows), rows, lengths(side).rows);
}

CompressedMatrix Dataset::local_rows(Side side, std::span<const RowRange> rows) const {
  if (source_ != nullptr) return source_->files().local_rows(source_->matrix(side), rows, has_values_);
  return concerto::local_rows(side == Side::kUsers ? by_user_view_ : by_item_view_, rows);
}

SharedRows Dataset::all_by_user() const {
  if (source_ == nullptr) return {by_user_view_, nullptr};
  const auto memory = std::make_shared<std::pair<std::shared_ptr<const OpenedData>, std::vector<MappedFile>>>();
  memory->first = source_;
  CompressedRows rows = source_->files().map(source_->matrix(Side::kUsers), true, memory->second);
  if (!has_values_) rows.values = {};
  drop_pages();
  return {rows, memory};
}

void Dataset::drop_pages() const noexcept {
  drop_file_pages(std::as_bytes(by_user_view_.offsets));
  if (!is_streamed_) return;
  for (const MappedFile& file : mappings_) drop_file_pages(file.bytes());
}

}  // namespace concerto
