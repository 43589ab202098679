// Estimates the number of interactions in a file without reading all of it.
#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <filesystem>
#include <string_view>
#include <utility>
#include <vector>

#include "data/handoff_file.hpp"
#include "io/storage/listing_cache.hpp"
#include "io/storage/storage.hpp"
#include "table/bytes/file_source.hpp"
#include "table/bytes/part_files.hpp"
#include "table/reader.hpp"
#include "table/text/parse_number.hpp"
#include "table/text/text_fields.hpp"
#include "table/typed/parquet_table.hpp"

namespace concerto {
namespace {

/// Real compressed files take 2.5 to 4 bytes per interaction. Using the upper end keeps the estimate low.
constexpr std::uint64_t kCompressedBytesPerEntry = 4;

/// Returns 1, unless the line consists of more than four whitespace-separated integers. Such a line is an adjacency
/// list (user, item, item, ...) with one interaction per item.
std::uint64_t entries_in_line(std::string_view line) {
  constexpr std::uint64_t kMostColumns = 4;
  data::Fields fields;
  data::split_fields(line, data::Delimiter::kSpace, fields);
  return fields.size() > kMostColumns && std::ranges::all_of(fields, data::is_digits) ? fields.size() - 1 : 1;
}

/// Counts the interactions in the complete lines of `text`. Lines may also end in a lone carriage return.
std::uint64_t count_entries_in_text(std::string_view text) {
  const char line_end = text.contains('\n') ? '\n' : '\r';
  std::uint64_t entries = 0;
  for (std::size_t size = text.find(line_end); size != std::string_view::npos; size = text.find(line_end)) {
    entries += entries_in_line(text.substr(0, size));
    text.remove_prefix(size + 1);
  }
  return entries;
}

}  // namespace

std::uint64_t estimate_entries(const std::filesystem::path& path) {
  const storage::ListingCache listings;
  std::vector<data::PartFile> files = data::list_part_files(path);
  if (data::are_parquet(files)) return data::ParquetTable(std::move(files)).estimate_rows();
  // Inspecting a remote part file takes several requests, so extrapolate from a sample of the files.
  constexpr std::size_t kMostRemoteParts = 16;
  const std::size_t step = storage::is_remote(path) ? files.size() / kMostRemoteParts + 1 : 1;
  std::uint64_t entries = 0;
  for (std::size_t k = 0; k < files.size(); k += step) {
    const std::filesystem::path& file = files[k].path;
    std::uint64_t size = 0;
    for (std::size_t other = k; other < std::min(k + step, files.size()); ++other) size += files[other].size;
    const data::PeekedSource source(data::open_file(file));
    const std::string_view head = source.head();
    if (data::is_handoff_file(head)) {
      entries += std::min(data::handoff_entry_count(head), size);
    } else if (data::is_compressed(file) || head.starts_with("PK\x03\x04")) {
      entries += size / kCompressedBytesPerEntry;
    } else if (!head.empty()) {
      const double share = static_cast<double>(size) / static_cast<double>(head.size());
      entries += static_cast<std::uint64_t>(static_cast<double>(count_entries_in_text(head)) * std::max(share, 1.0));
    }
  }
  return entries;
}

}  // namespace concerto
