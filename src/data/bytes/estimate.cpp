// How many entries a file may have, told without reading it.
#include <algorithm>
#include <string_view>

#include "concerto/data/reader.hpp"

#include "data/bytes/file_source.hpp"
#include "data/bytes/part_files.hpp"
#include "data/bytes/peeked_source.hpp"
#include "data/handoff/handoff_file.hpp"

namespace concerto {
namespace {

/// Real compressed files take 2.5 to 4 bytes an entry; the high end keeps the estimate low.
constexpr std::uint64_t kCompressedBytesPerEntry = 4;

/// A line is one entry, but for lines of more than four numbers between blanks: `user item item ...`.
std::uint64_t entries_in_line(std::string_view line) {
  constexpr std::uint64_t kMostColumns = 4;
  const auto is_blank = [](char character) { return character == ' ' || character == '\t' || character == '\r'; };
  std::uint64_t fields = 0;
  bool is_in_field = false;
  for (const char character : line) {
    if (!is_blank(character) && (character < '0' || character > '9')) return 1;
    if (!is_blank(character) && !is_in_field) ++fields;
    is_in_field = !is_blank(character);
  }
  return fields > kMostColumns ? fields - 1 : 1;
}

/// Only whole lines count. Old Macs end them with carriage returns.
std::uint64_t entries_in(std::string_view text) {
  const char line_end = text.find('\n') == std::string_view::npos ? '\r' : '\n';
  std::uint64_t entries = 0;
  for (std::size_t size = text.find(line_end); size != std::string_view::npos; size = text.find(line_end)) {
    entries += entries_in_line(text.substr(0, size));
    text.remove_prefix(size + 1);
  }
  return entries;
}

}  // namespace

std::uint64_t estimate_entries(const std::filesystem::path& path) {
  std::uint64_t entries = 0;
  for (const std::filesystem::path& file : data::files_of(path)) {
    const std::uint64_t size = std::filesystem::file_size(file);
    const data::PeekedSource source(data::open_file(file));
    const std::string_view head = source.head();
    if (data::is_handoff_file(head)) {
      entries += std::min(data::handoff_entries(head), size);
    } else if (data::is_compressed(file) || head.starts_with("PK\x03\x04")) {
      entries += size / kCompressedBytesPerEntry;
    } else if (!head.empty()) {
      const double share = static_cast<double>(size) / static_cast<double>(head.size());
      entries += static_cast<std::uint64_t>(static_cast<double>(entries_in(head)) * std::max(share, 1.0));
    }
  }
  return entries;
}

}  // namespace concerto
