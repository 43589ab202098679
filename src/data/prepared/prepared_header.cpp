// The header's image: fixed fields, a record a file, all checksums of pieces, and a checksum of all before it.
#include "data/prepared/prepared_header.hpp"

#include <utility>

#include <fmt/format.h>

#include "concerto/base/error.hpp"

#include "base/checksum.hpp"
#include "base/codec/little_endian.hpp"

namespace concerto::prepared {
namespace {

constexpr std::uint64_t kMagic = 0x3150455250434e43;  // "CNCPREP1"
constexpr std::uint32_t kOldestVersion = 3;
constexpr std::uint32_t kVersionWithTimes = 4;
constexpr std::uint32_t kVersionWithEvents = 5;
constexpr std::uint32_t kVersion = 6;
constexpr std::size_t kNameBytes = 24;

}  // namespace

std::vector<std::byte> header_image(const Header& header) {
  std::vector<std::byte> image;
  const std::string& events = header.merging.events;
  append_numbers(image, kMagic, kVersion, header.users, header.items, header.entries, std::uint32_t{header.has_values},
                 std::uint32_t{header.has_test}, header.test_entries, std::uint32_t{header.test_has_values},
                 header.test_unknown, header.test_unknown_users, static_cast<std::uint32_t>(header.merging.duplicates),
                 header.merging.merged, static_cast<std::uint32_t>(header.files.size()));
  for (const FileRecord& file : header.files) {
    std::array<char, kNameBytes> name{};
    file.name.copy(name.data(), name.size() - 1);
    append_array(image, name);
    append_numbers(image, file.bytes, std::uint64_t{file.checksums.size()});
  }
  for (const FileRecord& file : header.files) append_array(image, file.checksums);
  append_numbers(image, std::uint32_t{header.has_times}, static_cast<std::uint32_t>(events.size()));
  append_array(image, events);
  append_numbers(image, checksum(image));
  return image;
}

Header parse_header(std::span<const std::byte> bytes, const std::string& where) {
  const auto corrupt = [&where](std::string what) { return Error(ErrorCode::kCorrupt, std::move(what), where); };
  if (LittleEndianReader(bytes).number<std::uint64_t>() != kMagic)
    throw corrupt("file is not the header of a prepared data set");
  if (bytes.size() < 2 * sizeof(std::uint64_t)) throw corrupt("file is truncated");
  const std::span<const std::byte> content = bytes.first(bytes.size() - sizeof(std::uint64_t));
  if (LittleEndianReader(bytes.subspan(content.size())).number<std::uint64_t>() != checksum(content)) {
    throw corrupt("file is truncated or corrupt: its checksum does not match");
  }

  LittleEndianReader in(content.subspan(sizeof(kMagic)));
  const auto version = in.number<std::uint32_t>();
  if (version < kOldestVersion || version > kVersion) {
    throw Error(ErrorCode::kUnsupported,
                fmt::format("the prepared data has format version {}, but this version of Concerto reads {} to {}; "
                            "prepare the data again",
                            version, kOldestVersion, kVersion),
                where);
  }
  Header header;
  header.has_times = version == kVersionWithTimes;
  std::uint32_t has_values = 0;
  std::uint32_t has_test = 0;
  std::uint32_t test_has_values = 0;
  std::uint32_t duplicates = 0;
  std::uint32_t files = 0;
  in.read(header.users, header.items, header.entries, has_values, has_test, header.test_entries, test_has_values,
          header.test_unknown, header.test_unknown_users, duplicates, header.merging.merged, files);
  header.has_values = has_values != 0;
  header.has_test = has_test != 0;
  header.test_has_values = test_has_values != 0;
  if (duplicates > static_cast<std::uint32_t>(Duplicates::kError))
    throw corrupt("the header has an unknown rule for duplicates");
  header.merging.duplicates = static_cast<Duplicates>(duplicates);
  std::vector<std::uint64_t> pieces;
  for (std::uint32_t f = 0; f < files && in.ok(); ++f) {
    const std::string_view name = in.text(kNameBytes);
    header.files.push_back({std::string(name.substr(0, name.find('\0'))), in.number<std::uint64_t>(), {}});
    pieces.push_back(in.number<std::uint64_t>());
  }
  for (std::size_t f = 0; f < pieces.size(); ++f) header.files[f].checksums = in.array<std::uint64_t>(pieces[f]);
  if (version >= kVersionWithEvents) {
    header.has_times = in.number<std::uint32_t>() != 0;
    header.merging.events = in.text(in.number<std::uint32_t>());
  }
  if (!in.ok() || !in.rest().empty()) throw corrupt("the length of the header does not match its fields");
  return header;
}

}  // namespace concerto::prepared
