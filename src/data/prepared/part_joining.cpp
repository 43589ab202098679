// See part_joining.hpp. Files that every worker reads in full are concatenated in each shared directory (home). The
// other files stay in their parts.
#include "data/prepared/part_joining.hpp"

#include <algorithm>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "data/prepared/prepared_writer.hpp"

namespace concerto::prepared {
namespace {

constexpr std::string_view kOffsets = ".offsets";
constexpr std::string_view kIdSection = ".ids.";
constexpr std::uint64_t kCopiedBytes = std::uint64_t{256} << 10U;

enum class FilePlacement : std::uint8_t { kByChunks, kByRanges, kJoined, kHomeOnly };

FilePlacement placement_of(const std::string& name) {
  if (name.ends_with(".columns") || name.ends_with(".values") || name.ends_with(".times"))
    return FilePlacement::kByChunks;
  const bool has_held_out_offsets = name.ends_with(kOffsets) && !name.starts_with("by_");
  if (name == kMergedName || name.contains(kIdSection) || has_held_out_offsets) return FilePlacement::kByRanges;
  if (name.ends_with(kOffsets) || name.ends_with(".unknown") || name.ends_with(".names")) return FilePlacement::kJoined;
  return FilePlacement::kHomeOnly;
}

class PartJoiner {
 public:
  PartJoiner(std::filesystem::path directory, Header own, const PartHomes& homes, SharedKey key, data::Team team)
      : directory_(std::move(directory)), table_{homes}, key_(std::move(key)), team_(std::move(team)) {
    // `make_offsets_global` is a collective. The calls match up because all workers list the same matrices in the same
    // order.
    for (FileRecord& file : own.files) {
      if (file.name.ends_with(kOffsets)) make_offsets_global(file);
    }
    for (const std::vector<std::byte>& image : team_.gather(header_image(own))) {
      for (const FileRecord& file : parts_.emplace_back(parse_header(image, "the header of a part")).files)
        names_.insert(file.name);
    }
  }

  void replicate_parts() const {
    if (table_.homes_in_copy_order(0).size() == 1) return;
    for (const std::string& name : names_) {
      if (placement_of(name) != FilePlacement::kHomeOnly) copy_file(name);
    }
  }

  void write_directory() {
    StagedDirectory staged(directory_, kFileNames);
    Header header = combined_header();
    for (const std::string& name : names_) {
      const FilePlacement placement = placement_of(name);
      if (placement == FilePlacement::kByChunks || placement == FilePlacement::kByRanges) {
        record_file_ranges(name, header.files);
      } else if (placement == FilePlacement::kJoined || find_file(team_.index(), name) != nullptr) {
        header.files.push_back(write_joined(staged.path(), name));
      }
    }
    ChecksumWriter table(staged.path(), kPartsName, key_);
    const std::string bytes = encode_parts(table_);
    table.append(0, std::as_bytes(std::span(bytes)));
    header.files.push_back(table.finish(1));
    write_header(staged.path(), header, key_);
    staged.commit();
  }

 private:
  /// Rewrites this part's offsets file as one range of the whole file. A part's offsets start at 0, so the nonzeros of
  /// earlier parts are added to them. The first offset is dropped in all parts but the first, because the previous part
  /// ends with it.
  void make_offsets_global(FileRecord& file) {
    const std::filesystem::path folder = part_folder(directory_, team_.index());
    const std::filesystem::path local = folder / (file.name + ".local");
    std::filesystem::rename(folder / file.name, local);
    const StoredInput input(local);
    std::vector<EntryIndex> offsets(1);
    input.read_at(file.bytes - sizeof(EntryIndex), std::as_writable_bytes(std::span(offsets)));
    const EntryIndex before = team_.sum_before(offsets.front());
    ChecksumWriter output(folder, file.name, key_);
    EntryIndex last = before;
    std::uint64_t used_rows = 0;
    for (std::uint64_t at = team_.index() > 0 ? sizeof(EntryIndex) : 0; at < file.bytes; at += kCopiedBytes) {
      offsets.resize(std::min(kCopiedBytes, file.bytes - at) / sizeof(EntryIndex));
      input.read_at(at, std::as_writable_bytes(std::span(offsets)));
      for (EntryIndex& offset : offsets) {
        offset += before;
        used_rows += std::exchange(last, offset) < offset ? 1 : 0;
      }
      output.append(0, std::as_bytes(std::span(offsets)));
    }
    file = output.finish(1);
    std::filesystem::remove(local);
    table_.used_rows.emplace_back(file.name, team_.sum(used_rows));
  }

  [[nodiscard]] const FileRecord* find_file(std::size_t part, const std::string& name) const {
    const auto found = std::ranges::find(parts_[part].files, name, &FileRecord::name);
    return found == parts_[part].files.end() ? nullptr : &*found;
  }
  [[nodiscard]] std::uint64_t file_size_in_part(std::size_t part, const std::string& name) const {
    const FileRecord* const file = find_file(part, name);
    return file != nullptr ? file->bytes : 0;
  }

  void copy_file(const std::string& name) const {
    constexpr std::uint64_t kBytesInTransit = std::uint64_t{4} << 20U;
    const std::uint64_t step = kBytesInTransit / team_.size();
    const std::size_t own = team_.index();
    std::vector<std::uint64_t> homes = table_.homes_in_copy_order(own);
    if (placement_of(name) != FilePlacement::kJoined)
      homes.resize(std::min<std::uint64_t>(homes.size(), table_.copies));
    std::uint64_t most = 0;
    for (std::size_t part = 0; part < team_.size(); ++part) most = std::max(most, file_size_in_part(part, name));
    const std::uint64_t size = file_size_in_part(own, name);
    std::optional<StoredInput> input;
    if (size > 0) input.emplace(part_folder(directory_, own) / name);
    std::map<std::size_t, StoredOutput> copies;
    for (std::uint64_t offset = 0; offset < most; offset += step) {
      data::Message piece(offset < size ? std::min(step, size - offset) : 0);
      if (!piece.empty()) input.value().read_at(offset, piece);
      std::vector<data::Message> messages(team_.size());
      for (const std::uint64_t home : std::span(homes).subspan(1)) messages[home] = piece;
      messages = team_.exchange(std::move(messages));
      for (std::size_t from = 0; from < team_.size(); ++from) {
        if (messages[from].empty()) continue;
        if (offset == 0) std::filesystem::create_directory(part_folder(directory_, from));
        copies.try_emplace(from, part_folder(directory_, from) / name, key_).first->second.write(messages[from]);
      }
    }
    for (auto& [from, copy] : copies) copy.finish();
  }

  [[nodiscard]] Header combined_header() const {
    Header sum{.merging = parts_.front().merging, .files = {}};
    for (const Header& part : parts_) {
      for (const auto count : {&Header::users, &Header::items}) sum.*count += part.*count;
      for (const auto count :
           {&Header::entries, &Header::test_entries, &Header::test_unknown, &Header::test_unknown_users})
        sum.*count += part.*count;
      for (const auto flag : {&Header::has_values, &Header::has_times, &Header::has_test, &Header::test_has_values})
        sum.*flag = sum.*flag || part.*flag;
    }
    return sum;
  }

  void record_file_ranges(const std::string& name, std::vector<FileRecord>& files) {
    const std::string whole = name.contains(kIdSection) ? name.substr(0, name.rfind('.')) : name;
    if (files.empty() || files.back().name != whole) files.push_back({whole, 0, {}});
    for (std::size_t part = 0; part < parts_.size(); ++part) {
      const FileRecord* file = find_file(part, name);
      // A part without interactions has no values or times file. Use its columns file, which has the checksums of its
      // empty chunks.
      if (file == nullptr && placement_of(name) == FilePlacement::kByChunks)
        file = find_file(part, name.substr(0, name.find('.')) + ".columns");
      if (file == nullptr) continue;
      table_.ranges.push_back({whole, part, name, file->bytes});
      files.back().bytes += file->bytes;
      std::ranges::copy(file->checksums, std::back_inserter(files.back().checksums));
    }
  }

  [[nodiscard]] FileRecord write_joined(const std::filesystem::path& folder, const std::string& name) const {
    ChecksumWriter joined(folder, name, key_);
    std::vector<std::byte> bytes;
    for (std::size_t part = 0; part < parts_.size(); ++part) {
      const std::uint64_t size = file_size_in_part(part, name);
      if (size == 0 || (placement_of(name) == FilePlacement::kHomeOnly && part != team_.index())) continue;
      const std::filesystem::path path = part_folder(directory_, part) / name;
      const StoredInput input(path);
      for (std::uint64_t at = 0; at < size; at += kCopiedBytes) {
        bytes.resize(std::min(kCopiedBytes, size - at));
        input.read_at(at, bytes);
        joined.append(0, bytes);
      }
      std::filesystem::remove(path);
    }
    return joined.finish(1);
  }

  std::filesystem::path directory_;
  PartTable table_;
  SharedKey key_;
  data::Team team_;
  std::vector<Header> parts_;
  std::set<std::string> names_;  ///< The names of the files in all parts.
};

}  // namespace

void join_parts(const std::filesystem::path& directory, const Header& own, const PartHomes& homes, const SharedKey& key,
                const data::Team& team) {
  PartJoiner joiner(directory, own, homes, key, team);
  // Wait for all workers, so that no file is removed before it has been sent.
  team.run_together([&] { joiner.replicate_parts(); });
  if (homes.homes[team.index()] == team.index()) joiner.write_directory();
}

}  // namespace concerto::prepared
