// The one entry point of reading: which reader a file goes to, and the names of formats.
#include "table/reader.hpp"

#include <cstdint>
#include <filesystem>
#include <new>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "concerto/base/error.hpp"

#include "data/build/lines.hpp"
#include "data/dataset.hpp"
#include "data/handoff_file.hpp"
#include "data/prepared/stored_lines.hpp"
#include "io/storage/storage.hpp"
#include "table/bytes/part_files.hpp"
#include "table/layout/unsupported_formats.hpp"
#include "table/npz/numpy_files.hpp"
#include "table/parser/array_sink.hpp"
#include "table/parser/text_reader.hpp"
#include "table/text/times.hpp"
#include "table/typed/table.hpp"

namespace concerto {
namespace {

// Zip archives begin with these, empty ones with the second.
bool is_zip(std::string_view head) {
  return head.starts_with("PK\x03\x04") || head.starts_with("PK\x05\x06");
}

/// Returns the first bytes of a file, or nothing for any other input.
std::string head_of(const std::filesystem::path& path) {
  return data::RegisteredTable::name_at(path) ? std::string() : data::head_of(path);
}

}  // namespace

RawRatings read_ratings(const std::filesystem::path& path, const ReadOptions& options, ThreadPool& pool) {
  const std::string name = data::RegisteredTable::name_at(path).value_or(path.string());
  try {
    if (Dataset::is_prepared(path)) {
      RawRatings raw = prepared::lines_of_matrix(std::make_shared<const PreparedDirectory>(path, pool)).read_all();
      if (options.need_values && raw.values.empty())
        throw Error(ErrorCode::kBadInput, "values are required, but the directory was prepared without them", name);
      if (!options.keep_times) raw.times = {};
      return raw;
    }
    const std::string head = head_of(path);
    if (data::is_handoff_file(head)) return data::read_handoff_file(path, options);
    const bool has_zip = is_zip(head);
    const bool wants_npz = options.format == FileFormat::kNpz && !data::RegisteredTable::name_at(path);
    if (has_zip) data::reject_non_numpy_archive(head, path);
    if (has_zip && !options.events.empty() && !options.may_lack_events)
      throw Error(ErrorCode::kBadInput, "a matrix has no event types; remove --events (data.events)", name);
    if (has_zip && (wants_npz || options.format == FileFormat::kAuto)) return data::read_npz(path, options);
    if (has_zip) throw Error(ErrorCode::kBadInput, "file is a zip archive (.npz), not text", name);
    if (wants_npz || (path.extension() == ".npz" && !storage::is_folder(path) && !is_glob(path))) {
      throw Error(ErrorCode::kCorrupt, "not a valid .npz file: it does not start with a zip header", name);
    }
    data::ArraySink entries(pool);
    RawRatings raw = data::read_text(path, options, entries, pool);
    entries.move_into(raw);
    raw.read_as.date_order = data::finalize_times(raw.times, name, options.dates);
    return raw;
  } catch (const std::bad_alloc&) {
    throw Error(ErrorCode::kOutOfMemory, "not enough memory to load the interactions", name);
  }
}

ReadAs recognize(const std::filesystem::path& path, const ReadOptions& options) {
  if (Dataset::is_prepared(path)) {
    ThreadPool pool(1);
    const Dataset::Opened opened = Dataset::open(path, pool);
    ReadAs found;
    found.columns = {"user", "item", opened.dataset.has_values() ? "value" : "", opened.has_times ? "time" : ""};
    return found;
  }
  const std::string head = head_of(path);
  if (data::is_handoff_file(head)) return data::recognize_handoff_file(head);
  const bool is_text = options.format != FileFormat::kNpz && !is_zip(head);
  return is_text ? data::recognize_text(path, options) : ReadAs{};
}

bool builder::can_be_spilled(const std::filesystem::path& path, FileFormat format) {
  if (format == FileFormat::kNpz || path.extension() == ".npz") return false;
  const std::string head = head_of(path);
  return !is_zip(head) && !data::is_handoff_file(head);
}

std::string IdColumn::text(std::uint32_t value) const {
  return is_label ? labels[value] : std::to_string(std::uint64_t{value} + first_index.value_or(0));
}

std::optional<std::uint32_t> IdColumn::first_index_in(const IdMap& known) const noexcept {
  return first_index && known.kind() == IdKind::kIndex ? known.base() : first_index;
}

const std::vector<std::string>& file_format_names() {
  static const std::vector<std::string> names = {"auto",  "text", "adjacency",  "matrix_market",
                                                 "libmf", "npz",  "json_lines", "parquet"};
  return names;
}

}  // namespace concerto
