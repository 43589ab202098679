// Reads part files in sequence. A line never continues into the next part.
#include "table/bytes/parts_source.hpp"

#include <algorithm>
#include <string_view>
#include <utility>

#include "concerto/base/error.hpp"

namespace concerto::data {
namespace {

std::uint64_t count_newline_bytes(std::string_view text) {
  // A block is short enough for an 8-bit counter, which needs an eighth of the vector instructions of a 64-bit one.
  constexpr std::size_t kBlock = 240;
  std::uint64_t lines = 0;
  for (std::size_t first = 0; first < text.size(); first += kBlock) {
    std::uint8_t count = 0;
    for (const char c : text.substr(first, kBlock)) count = static_cast<std::uint8_t>(count + (c == '\n' ? 1 : 0));
    lines += count;
  }
  return lines;
}

std::string_view last_line(std::string_view text) {
  if (text.ends_with('\n')) text.remove_suffix(1);
  return text.substr(text.rfind('\n') + 1);  // If there is no newline, npos + 1 is 0.
}

/// Returns whether `line` contains at least half of the column names in `header`. If so, it is a header and not data.
bool resembles_header(std::string_view line, std::string_view header, Delimiter delimiter) {
  Fields fields;
  Fields names;
  split_fields(line, delimiter, fields);
  split_fields(header, delimiter, names);
  const auto is_shared = [&](std::string_view name) { return !name.empty() && std::ranges::count(fields, name) > 0; };
  const auto shared = std::ranges::count_if(names, is_shared);
  return shared > 0 && 2 * static_cast<std::size_t>(shared) >= names.size();
}

}  // namespace

void LineOrigins::clear() {
  const std::lock_guard lock(mutex_);
  origins_.clear();
}

void LineOrigins::begin_file(std::string file, std::uint64_t line, std::uint64_t left_out) {
  const std::lock_guard lock(mutex_);
  origins_.push_back({std::move(file), line, left_out});
}

std::string LineOrigins::format_location(std::uint64_t line, std::uint64_t field, std::uint64_t lines_before) const {
  const std::lock_guard lock(mutex_);
  auto origin = std::find_if(origins_.rbegin(), origins_.rend(), [&](const Origin& one) { return one.line <= line; });
  if (origin == origins_.rend()) return "line " + std::to_string(line + 1);
  if (&*origin == &origins_.front()) line += lines_before;
  return place(origin->file, line - origin->line + origin->left_out + 1, field);
}

PartsSource::PartsSource(std::vector<std::filesystem::path> files, Open open, TablePreamble top, LineOrigins& origins)
    : files_(std::move(files)), open_(std::move(open)), preamble_(std::move(top)), origins_(origins) {
  origins_.clear();
}

double PartsSource::progress() const noexcept {
  const double done = static_cast<double>(opened_files_) - (part_ ? 1.0 - part_->progress() : 0.0);
  return files_.empty() ? 1.0 : std::clamp(done / static_cast<double>(files_.size()), 0.0, 1.0);
}

std::uint64_t PartsSource::skip_preamble(const std::string& file) {
  if (std::exchange(is_within_file_, false) || preamble_.text.empty() || !had_text_) return 0;
  const std::string_view head = part_->head();
  // The part has only the header, without a final newline.
  const bool has_top_alone = head.size() + 1 == preamble_.text.size() && preamble_.text.starts_with(head);
  if (has_top_alone || head.starts_with(preamble_.text)) {
    part_->skip(std::min(preamble_.text.size(), head.size()));
    return count_newline_bytes(preamble_.text);
  }
  if (resembles_header(head.substr(0, head.find('\n')), last_line(preamble_.text), preamble_.delimiter)) {
    throw Error(ErrorCode::kBadInput,
                "the header differs from that of the first part file; write all parts with the same columns",
                place(file, 1, 0));
  }
  return 0;
}

void PartsSource::begin_part() {
  const std::filesystem::path& file = files_[opened_files_];
  part_ = open_(file);
  ++opened_files_;
  const bool has_text = !part_->head().empty();
  origins_.begin_file(file.string(), lines_, skip_preamble(file.string()));
  had_text_ = had_text_ || has_text;
}

std::size_t PartsSource::read_some(char* into, std::size_t count) {
  for (;;) {
    if (!part_) {
      if (opened_files_ == files_.size()) return 0;
      begin_part();
    }
    const std::size_t got = part_->read(into, count);
    if (got > 0) {
      lines_ += count_newline_bytes({into, got});
      is_line_open_ = into[got - 1] != '\n';
      return got;
    }
    part_.reset();
    if (!is_line_open_) continue;
    is_line_open_ = false;
    ++lines_;
    *into = '\n';
    return 1;
  }
}

}  // namespace concerto::data
