// Combines partial reads into full reads. An error is delayed until the bytes before it have been returned.
#include "table/bytes/byte_source.hpp"

namespace concerto::data {

std::size_t ByteSource::read(char* into, std::size_t count) {
  if (failure_) std::rethrow_exception(std::exchange(failure_, nullptr));
  std::size_t done = 0;
  while (done < count) {
    try {
      const std::size_t got = read_some(into + done, count - done);
      if (got == 0) break;
      done += got;
    } catch (...) {
      if (done == 0) throw;
      failure_ = std::current_exception();
      break;
    }
  }
  return done;
}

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

PeekedSource::PeekedSource(std::unique_ptr<ByteSource> bytes) : FilterSource(std::move(bytes)), head_(1U << 16U, '\0') {
  head_.resize(source().read(head_.data(), head_.size()));
}

std::size_t PeekedSource::read_some(char* into, std::size_t count) {
  if (used_ == head_.size()) return source().read(into, count);
  const std::size_t size = head_.copy(into, count, used_);
  used_ += size;
  return size;
}

}  // namespace concerto::data
