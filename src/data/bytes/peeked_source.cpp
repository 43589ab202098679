// Serves the first bytes from a buffer, and the rest from the underlying source.
#include "data/bytes/peeked_source.hpp"

#include <algorithm>
#include <utility>

namespace concerto::data {

PeekedSource::PeekedSource(std::unique_ptr<ByteSource> source) : source_(std::move(source)), head_(kHeadBytes, '\0') {
  head_.resize(source_->read(head_.data(), head_.size()));
}

std::size_t PeekedSource::read_some(char* into, std::size_t count) {
  if (used_ == head_.size()) return source_->read(into, count);
  const std::size_t size = std::min(count, head_.size() - used_);
  std::copy_n(head_.data() + used_, size, into);
  used_ += size;
  return size;
}

}  // namespace concerto::data
