// Joins the part files of a `TextInput`, and tracks which file each line came from.
#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <filesystem>
#include <memory>
#include <mutex>
#include <string>
#include <string_view>
#include <utility>

#include "concerto/base/error.hpp"

#include "table/bytes/text_input.hpp"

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

/// Reads the pieces of an input in sequence. A line never continues into the next piece.
class TextInput::JoinedParts final : public ByteSource {
 public:
  JoinedParts(TextInput& input, bool looks_ahead)
      : input_(input), looks_ahead_(looks_ahead), had_text_(input.share_.index > 0) {}

  [[nodiscard]] double progress() const noexcept override {
    const double done = static_cast<double>(opened_) - (part_ ? 1.0 - part_->progress() : 0.0);
    return input_.pieces_.empty() ? 1.0 : std::clamp(done / static_cast<double>(input_.pieces_.size()), 0.0, 1.0);
  }

 private:
  std::size_t read_some(char* into, std::size_t count) override {
    while (part_ || opened_ < input_.pieces_.size()) {
      if (!part_) begin_part(input_.pieces_[opened_]);
      if (const std::size_t got = part_->read(into, count); got > 0) {
        if (opened_ < input_.pieces_.size()) lines_ += count_newline_bytes({into, got});
        is_line_open_ = into[got - 1] != '\n';
        return got;
      }
      part_.reset();
      if (!std::exchange(is_line_open_, false)) continue;
      ++lines_;
      *into = '\n';
      return 1;
    }
    return 0;
  }

  void begin_part(const Piece& piece) {
    part_ = input_.open_piece(piece);
    ++opened_;
    const bool is_later = std::exchange(had_text_, had_text_ || !part_->head().empty());
    const bool is_at_top = !piece.range || piece.range->begin == 0;
    const std::uint64_t left_out = is_later && is_at_top ? skip_preamble(piece.file->path) : 0;
    const std::scoped_lock lock(input_.mutex_);
    if (!looks_ahead_) input_.origins_.push_back({&piece, lines_, left_out});
  }

  /// Skips the lines before the data if the current part repeats them, and returns their number.
  std::uint64_t skip_preamble(const std::filesystem::path& file) {
    const std::string& preamble = input_.conversions.preamble;
    const std::string_view head = part_->head();
    // The part has only the header, without a final newline.
    const bool has_top_alone = head.size() + 1 == preamble.size() && preamble.starts_with(head);
    if (has_top_alone || head.starts_with(preamble)) {
      part_->skip(std::min(preamble.size(), head.size()));
      return count_newline_bytes(preamble);
    }
    const Delimiter delimiter = input_.conversions.delimiter.value_or(Delimiter::kTab);
    if (!resembles_header(head.substr(0, head.find('\n')), last_line(preamble), delimiter)) return 0;
    throw Error(ErrorCode::kBadInput,
                "the header differs from that of the first part file; write all parts with the same columns",
                place(file.string(), 1, 0));
  }

  TextInput& input_;
  bool looks_ahead_;
  bool had_text_;  // Whether an earlier part, or the share of another worker, contained any text.
  std::size_t opened_ = 0;
  std::unique_ptr<PeekedSource> part_;
  bool is_line_open_ = false;
  std::uint64_t lines_ = 0;
};

std::unique_ptr<ByteSource> TextInput::open(bool looks_ahead) {
  const std::scoped_lock lock(mutex_);
  if (!looks_ahead) origins_.clear();
  if (!is_folder_ && share_.count == 1) return open_piece(pieces_.front());
  return std::make_unique<JoinedParts>(*this, looks_ahead);
}

std::string TextInput::format_location(std::uint64_t line) const {
  const std::scoped_lock lock(mutex_);
  const auto next = std::ranges::upper_bound(origins_, line, {}, &Origin::line);
  if (next == origins_.begin()) return place(file().string(), line + 1, 0);
  const auto& [piece, first_line, left_out] = *(next - 1);
  const std::uint64_t before = piece->range ? lines_before(piece->file->path, piece->range->begin) : 0;
  return place(piece->file->path.string(), before + left_out + line - first_line + 1, 0);
}

}  // namespace concerto::data
