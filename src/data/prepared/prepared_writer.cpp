// See prepared_writer.hpp. All files are append-only, and the header is written last.
#include "data/prepared/prepared_writer.hpp"

#include <algorithm>
#include <chrono>
#include <type_traits>

#include <fcntl.h>
#include <unistd.h>

#include "base/check.hpp"
#include "base/codec/record.hpp"
#include "base/system/descriptor.hpp"

namespace concerto::prepared {

static_assert(sizeof(UnknownEntry) == 12 && std::is_trivially_copyable_v<UnknownEntry>, "stored as it is");

ChecksumWriter::ChecksumWriter(const std::filesystem::path& folder, const std::string& name, SharedKey key)
    : path_(folder / name), key_(std::move(key)), record_{name, 0, {}} {}

void ChecksumWriter::end_checksums_before(std::size_t piece) {
  while (record_.checksums.size() < piece) {
    record_.checksums.push_back(checksum_.digest());
    checksum_.restart();
  }
}

void ChecksumWriter::append(std::size_t piece, std::span<const std::byte> bytes) {
  if (!file_) file_.emplace(path_, key_);
  file_->write(bytes);
  end_checksums_before(piece);
  checksum_.update(bytes);
  record_.bytes += bytes.size();
}

void ChecksumWriter::append_to_blocks(std::span<const std::byte> bytes, std::uint64_t block_bytes) {
  while (!bytes.empty()) {
    const std::size_t count = std::min<std::uint64_t>(bytes.size(), block_bytes - record_.bytes % block_bytes);
    append(record_.bytes / block_bytes, bytes.first(count));
    bytes = bytes.subspan(count);
  }
}

void ChecksumWriter::start_writeback() {
  // Flush only multiples of 2 MiB. Otherwise a partly filled memory page would be written to disk twice.
  constexpr std::uint64_t kStep = std::uint64_t{1} << 21U;
  const std::uint64_t length = record_.bytes / kStep * kStep;
  if (length == stored_bytes_) return;
  if (storing_.valid() && storing_.wait_for(std::chrono::seconds(0)) == std::future_status::timeout) return;
  stored_bytes_ = length;
  // This is only a hint, and it runs on another thread because it blocks if the disk is busy. `finish` flushes whatever
  // remains, even if no thread could be started.
  storing_ = std::async(std::launch::async | std::launch::deferred, [this, length] {
    const Descriptor file(::open(path_.c_str(), O_RDONLY | O_CLOEXEC));
    if (file) (void)::sync_file_range(file.get(), 0, static_cast<off_t>(length), SYNC_FILE_RANGE_WRITE);
  });
}

FileRecord ChecksumWriter::finish(std::size_t pieces) {
  if (!file_) file_.emplace(path_, key_);
  file_->finish();
  end_checksums_before(std::max(pieces, record_.bytes > 0 ? record_.checksums.size() + 1 : 0));
  return record_;
}

MatrixWriter::MatrixWriter(const std::filesystem::path& folder, const std::string& name, RowLayout rows,
                           const SharedKey& key)
    : rows_(rows),
      offsets_(folder, name + ".offsets", key),
      columns_(folder, name + ".columns", key),
      values_(folder, name + ".values", key),
      times_(folder, name + ".times", key),
      places_(folder, name + ".places", key),
      merged_(folder, name + ".merged", key) {}

template <class OffsetOf>
void MatrixWriter::write_offsets(std::uint64_t end, const OffsetOf& offset_of) {
  constexpr std::uint64_t kWrittenTogether = std::uint64_t{1} << 15U;
  std::vector<EntryIndex> some;
  for (std::uint64_t first = offsets_.bytes() / sizeof(EntryIndex); first < end; first += some.size()) {
    some.resize(std::min(kWrittenTogether, end - first));
    for (std::size_t k = 0; k < some.size(); ++k) some[k] = offset_of(first + k);
    offsets_.append(0, std::as_bytes(std::span(some)));
  }
}

void MatrixWriter::append(RowIndex first, const CompressedRows& rows, const EntryTimes& times) {
  CONCERTO_CHECK(first <= rows_.count && rows.rows <= rows_.count - first, "rows of the matrix");
  write_offsets(first + rows.rows,
                [&](std::uint64_t row) { return entries() + (row < first ? 0 : rows.offsets[row - first]); });
  append_duplicates(times.merged, entries());
  const auto append_to = [&](ChecksumWriter& file, auto numbers) {
    if (numbers.empty()) return;
    for (RowIndex row = 0; row < rows.rows;) {
      const RowIndex chunk = (first + row) / rows_.rows_per_chunk;
      const RowIndex end = row + std::min(rows.rows - row, rows_.rows_per_chunk - (first + row) % rows_.rows_per_chunk);
      file.append(chunk, std::as_bytes(numbers.subspan(rows.offsets[row], rows.offsets[end] - rows.offsets[row])));
      row = end;
    }
    file.start_writeback();
  };
  append_to(columns_, rows.columns);
  append_to(values_, rows.values);
  append_to(times_, std::span(times.times));
  append_to(places_, std::span(times.places));
}

void MatrixWriter::append_duplicates(std::span<const MergedEntry> merged, EntryIndex before) {
  std::vector<std::byte> bytes;
  for (const MergedEntry& one : merged) append_numbers(bytes, one.time, before + one.entry, one.value);
  merged_.append_to_blocks(bytes, kMergedPieceBytes);
}

void MatrixWriter::finish(std::vector<FileRecord>& files) {
  const std::size_t chunks = (std::size_t{rows_.count} + rows_.rows_per_chunk - 1) / rows_.rows_per_chunk;
  write_offsets(std::uint64_t{rows_.count} + 1, [this](std::uint64_t) { return entries(); });
  files.push_back(offsets_.finish(1));
  files.push_back(columns_.finish(chunks));
  for (ChecksumWriter* file : {&values_, &times_, &places_}) {
    if (file->bytes() > 0) files.push_back(file->finish(chunks));
  }
  if (merged_.bytes() > 0) files.push_back(merged_.finish(1));
}

void write_header(const std::filesystem::path& folder, const Header& header, const SharedKey& key) {
  StoredOutput output(folder / kHeaderName, key);
  output.write(header_image(header));
  output.finish();
}

void Writer::set_rows(RowLayout users, RowLayout items) {
  users_ = users;
  header_.users = users.count;
  header_.items = items.count;
  by_user_ = std::make_unique<MatrixWriter>(staged_.path(), "by_user", users, key_);
  by_item_ = std::make_unique<MatrixWriter>(staged_.path(), "by_item", items, key_);
}

ChecksumWriter& Writer::file(const std::string& name) {
  return files_.try_emplace(name, staged_.path(), name, key_).first->second;
}

void Writer::discard(const std::string& name) {
  if (files_.erase(name) > 0) std::filesystem::remove(staged_.path() / name);
}

HeldOutWriter& Writer::held_out_writer(const std::string& name) {
  return parts_.try_emplace(name, staged_.path(), name, users_, key_).first->second;
}

void HeldOutWriter::append_unknown(const HeldOut& piece) {
  unknown.append(0, std::as_bytes(std::span(piece.unknown)));
  RecordEncoder ids;
  for (const NamedEntry& entry : piece.named_unknown) ids(entry.user, entry.item);
  if (!piece.named_unknown.empty()) names.append(0, std::move(ids).bytes());
}

const Header& Writer::commit(const MergeFacts& merging, const std::function<void()>& last_look) {
  header_.entries = by_user_->entries();
  header_.has_values = by_user_->has_values();
  header_.has_times = by_user_->has_times();
  header_.merging = merging;
  for (auto& [name, whole] : files_) header_.files.push_back(whole.finish(1));
  by_user_->finish(header_.files);
  by_item_->finish(header_.files);
  for (auto& [name, files] : parts_) {
    files.known.finish(header_.files);
    header_.files.push_back(files.unknown.finish(1));
    if (files.names.bytes() > 0) header_.files.push_back(files.names.finish(1));
    if (name != kTestPart) continue;
    header_.has_test = true;
    header_.test_entries = files.known.entries();
    header_.test_has_values = files.known.has_values();
    header_.test_unknown = files.unknown.bytes() / sizeof(UnknownEntry);
    header_.test_unknown_users = files.unknown_users;
  }
  write_header(staged_.path(), header_, key_);
  if (last_look) last_look();
  staged_.commit();
  return header_;
}

}  // namespace concerto::prepared
