// Replaces or removes carriage returns in place.
#include "data/bytes/line_ends.hpp"

#include <algorithm>
#include <utility>

namespace concerto::data {

LineEnds recognize_line_ends(std::string_view head) noexcept {
  const std::size_t first = head.find('\r');
  if (first == std::string_view::npos) return LineEnds::kUsual;
  if (head.find('\n') == std::string_view::npos) return first + 1 < head.size() ? LineEnds::kReturns : LineEnds::kUsual;
  return head.find("\r\r\n") == std::string_view::npos ? LineEnds::kUsual : LineEnds::kDoubledReturns;
}

LineEndSource::LineEndSource(std::unique_ptr<ByteSource> source, LineEnds ends)
    : source_(std::move(source)), ends_(ends) {}

std::size_t LineEndSource::read_some(char* into, std::size_t count) {
  for (;;) {
    const std::size_t got = source_->read(into, count);
    if (ends_ == LineEnds::kReturns) {
      std::replace(into, into + got, '\r', '\n');
      return got;
    }
    const auto kept = static_cast<std::size_t>(std::remove(into, into + got, '\r') - into);
    if (kept > 0 || got == 0) return kept;
  }
}

}  // namespace concerto::data
