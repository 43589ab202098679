// Buffers converted text, and serves it in reads of any size.
#include "table/bytes/converting_source.hpp"

#include <utility>

namespace concerto::data {

ConvertingSource::ConvertingSource(std::unique_ptr<ByteSource> source) : source_(std::move(source)) {}

std::size_t ConvertingSource::read_some(char* into, std::size_t count) {
  if (served_ == text_.size()) {
    if (failure_) std::rethrow_exception(failure_);
    text_.clear();
    served_ = 0;
    try {
      convert(text_);
    } catch (...) {
      if (text_.empty()) throw;
      failure_ = std::current_exception();
    }
  }
  const std::size_t size = text_.copy(into, count, served_);
  served_ += size;
  return size;
}

}  // namespace concerto::data
