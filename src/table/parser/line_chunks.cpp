// Cutting at line ends: each chunk is filled, cut behind its last newline, and the rest carried over.
#include "table/parser/line_chunks.hpp"

#include <algorithm>
#include <cstring>
#include <string_view>
#include <utility>

#include "concerto/base/error.hpp"

#include "table/text/parse_number.hpp"

namespace concerto::data {
namespace {
constexpr std::size_t kMaxLineBytes = std::size_t{1} << 30U;
constexpr std::size_t kLongLineBytes = std::size_t{1} << 25U;  // worth reading it twice
constexpr std::size_t kPassedBytes = std::size_t{1} << 16U;

[[noreturn]] void refuse_line(const std::string& name) {
  throw Error(ErrorCode::kBadInput, "a line is longer than 1 GiB", name);
}
}  // namespace

LineChunks::LineChunks(std::unique_ptr<ByteSource> source, std::string name, std::size_t chunk_bytes,
                       std::uint64_t skip_bytes, std::optional<Delimiter> quoted)
    : source_(std::move(source)),
      name_(std::move(name)),
      chunk_bytes_(std::max<std::size_t>(chunk_bytes, 1)),
      quoted_(quoted) {
  std::vector<char> passed(static_cast<std::size_t>(std::min<std::uint64_t>(skip_bytes, 1U << 16U)));
  while (bytes_ < skip_bytes) {
    const auto want = static_cast<std::size_t>(std::min<std::uint64_t>(passed.size(), skip_bytes - bytes_));
    const std::size_t got = source_->read(passed.data(), want);
    bytes_ += got;
    if (got < want) break;
  }
}

// Error{kBadInput} where the line that begins there has more than kMaxLineBytes.
void LineChunks::require_line_end(std::uint64_t line_begin) const {
  const std::unique_ptr<ByteSource> source = reopen_();
  std::vector<char> block(kPassedBytes);
  for (std::uint64_t at = 0; at < line_begin + kMaxLineBytes;) {
    const std::size_t got = source->read(block.data(), block.size());
    if (got == 0) return;
    const std::uint64_t passed = std::min<std::uint64_t>(got, at < line_begin ? line_begin - at : 0);
    if (std::memchr(block.data() + passed, '\n', got - passed) != nullptr) return;
    at += got;
  }
  refuse_line(name_);
}

std::size_t LineChunks::last_line_end(std::string_view text) const {
  if (!quoted_) return text.rfind('\n');
  std::size_t last = std::string_view::npos;
  for (std::size_t begin = 0;; begin = last + 1) {
    const std::size_t length = quoted_line_end(text.substr(begin), *quoted_, false);
    if (length == std::string_view::npos) return last;
    last = begin + length;
  }
}

bool LineChunks::next(TextChunk& chunk) {
  std::size_t limit = chunk_bytes_;
  while (limit <= carry_.size()) limit *= 2;
  chunk.size = carry_.size();
  if (chunk.buffer.size() < limit + 1 + kReadAhead) chunk.buffer.resize(limit + 1 + kReadAhead);
  std::copy(carry_.begin(), carry_.end(), chunk.buffer.begin());
  carry_.clear();
  for (;;) {
    const std::size_t got = at_end_ ? 0 : source_->read(chunk.buffer.data() + chunk.size, limit - chunk.size);
    at_end_ = got == 0;
    chunk.size += got;
    bytes_ += got;
    chunk.progress = source_->progress();
    if (at_end_) {
      if (chunk.size == 0) return false;
      if (chunk.buffer[chunk.size - 1] != '\n') chunk.buffer[chunk.size++] = '\n';
      break;
    }
    const std::size_t newline = last_line_end({chunk.buffer.data(), chunk.size});
    if (newline != std::string_view::npos) {
      carry_.assign(chunk.buffer.data() + newline + 1, chunk.buffer.data() + chunk.size);
      chunk.size = newline + 1;
      break;
    }
    if (chunk.size < limit) continue;
    if (limit >= kMaxLineBytes) refuse_line(name_);
    if (reopen_ && limit < kLongLineBytes && 2 * limit >= kLongLineBytes) require_line_end(bytes_ - chunk.size);
    limit *= 2;
    chunk.buffer.resize(limit + 1 + kReadAhead);
  }
  std::memset(chunk.buffer.data() + chunk.size, 0, kReadAhead);
  return true;
}

void for_each_line(std::unique_ptr<ByteSource> source, const std::string& name, Delimiter delimiter,
                   std::uint64_t skip_bytes, std::uint64_t number,
                   const std::function<void(std::string_view, std::uint64_t)>& visit) {
  LineChunks chunks(std::move(source), name, kPassedBytes, skip_bytes, delimiter);
  for (TextChunk chunk; chunks.next(chunk);) {
    for (std::string_view text(chunk.begin(), chunk.size); !text.empty();) {
      std::string_view line = text.substr(0, std::min(quoted_line_end(text, delimiter, true), text.size() - 1));
      text.remove_prefix(line.size() + 1);
      if (line.ends_with('\r')) line.remove_suffix(1);
      visit(line, number);
      number += 1 + static_cast<std::uint64_t>(std::ranges::count(line, '\n'));
    }
  }
}

}  // namespace concerto::data
