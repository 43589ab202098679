// Each chunk is filled and cut after its last newline. The rest is carried over to the next chunk.
#include "table/bytes/line_chunks.hpp"

#include <algorithm>
#include <cstring>
#include <utility>

#include "concerto/base/error.hpp"

#include "table/text/parse_number.hpp"

namespace concerto::data {
namespace {

constexpr std::size_t kLongLineBytes = std::size_t{1} << 25U;  // A line of this length is worth reading twice.
constexpr std::size_t kPassedBytes = std::size_t{1} << 16U;

class LineConverter final : public ConvertingSource {
 public:
  LineConverter(std::unique_ptr<ByteSource> text, LineOptions options, ConvertLine convert_line)
      : ConvertingSource(std::move(text)), lines_(source(), std::move(options)), convert_(std::move(convert_line)) {}

 private:
  void convert(std::string& text) override {
    lines_.visit_next([&](std::string_view line, std::uint64_t number) {
      convert_(line, number, text);
      text += '\n';
    });
  }

  LineChunks lines_;
  ConvertLine convert_;
};

}  // namespace

LineChunks::LineChunks(ByteSource& source, LineOptions options) : source_(source), options_(std::move(options)) {
  std::vector<char> passed(std::min<std::uint64_t>(options_.skip_bytes, kPassedBytes));
  while (bytes_ < options_.skip_bytes) {
    const std::size_t wanted = std::min<std::uint64_t>(passed.size(), options_.skip_bytes - bytes_);
    const std::size_t got = source_.read(passed.data(), wanted);
    bytes_ += got;
    if (got < wanted) break;
  }
}

void LineChunks::reject_long_line() const {
  throw Error(ErrorCode::kBadInput,
              options_.limit == LineLimit::k1GiB ? "a line is longer than 1 GiB"
                                                 : "a line is longer than 64 MiB; write one id or object per line",
              options_.file);
}

void LineChunks::require_line_end(std::uint64_t line_begin) const {
  const std::unique_ptr<ByteSource> source = options_.reopen();
  std::vector<char> block(kPassedBytes);
  for (std::uint64_t at = 0; at < line_begin + static_cast<std::size_t>(options_.limit);) {
    const std::size_t got = source->read(block.data(), block.size());
    if (got == 0) return;
    const std::uint64_t passed = std::min<std::uint64_t>(got, at < line_begin ? line_begin - at : 0);
    if (std::memchr(block.data() + passed, '\n', got - passed) != nullptr) return;
    at += got;
  }
  reject_long_line();
}

std::size_t LineChunks::last_line_end(std::string_view text) const {
  if (!has_quotes(options_.delimiter)) return text.rfind('\n');
  std::size_t last = std::string_view::npos;
  for (std::size_t begin = 0;; begin = last + 1) {
    const std::size_t length = quoted_line_end(text.substr(begin), options_.delimiter, false);
    if (length == std::string_view::npos) return last;
    last = begin + length;
  }
}

bool LineChunks::next(TextChunk& chunk) {
  std::size_t limit = std::max<std::size_t>(options_.chunk_bytes, 1);
  while (limit <= carry_.size()) limit *= 2;
  chunk.size = carry_.size();
  if (chunk.buffer.size() < limit + 1 + kReadAhead) chunk.buffer.resize(limit + 1 + kReadAhead);
  std::ranges::copy(carry_, chunk.buffer.begin());
  carry_.clear();
  for (;;) {
    const std::size_t got = at_end_ ? 0 : source_.read(chunk.buffer.data() + chunk.size, limit - chunk.size);
    at_end_ = got == 0;
    chunk.size += got;
    bytes_ += got;
    chunk.progress = source_.progress();
    if (at_end_) {
      if (chunk.size == 0) return false;
      if (chunk.buffer[chunk.size - 1] != '\n') chunk.buffer[chunk.size++] = '\n';
      break;
    }
    const std::size_t newline = last_line_end({chunk.begin(), chunk.size});
    if (newline != std::string_view::npos) {
      carry_.assign(chunk.begin() + newline + 1, chunk.end());
      chunk.size = newline + 1;
      break;
    }
    if (chunk.size < limit) continue;
    if (limit >= static_cast<std::size_t>(options_.limit)) reject_long_line();
    if (options_.reopen && limit < kLongLineBytes && 2 * limit >= kLongLineBytes) require_line_end(bytes_ - chunk.size);
    limit *= 2;
    chunk.buffer.resize(limit + 1 + kReadAhead);
  }
  std::memset(chunk.buffer.data() + chunk.size, 0, kReadAhead);
  return true;
}

bool LineChunks::visit_next(const std::function<void(std::string_view, std::uint64_t)>& visit) {
  if (!next(visited_)) return false;
  for (std::string_view text(visited_.begin(), visited_.size); !text.empty(); ++lines_) {
    const std::string_view line =
        text.substr(0, std::min(quoted_line_end(text, options_.delimiter, true), text.size() - 1));
    text.remove_prefix(line.size() + 1);
    visit(without_return(line), lines_);
    if (has_quotes(options_.delimiter)) lines_ += std::ranges::count(line, '\n');
  }
  return true;
}

std::unique_ptr<ByteSource> convert_lines(std::unique_ptr<ByteSource> source, LineOptions options,
                                          ConvertLine convert) {
  return std::make_unique<LineConverter>(std::move(source), std::move(options), std::move(convert));
}

}  // namespace concerto::data
