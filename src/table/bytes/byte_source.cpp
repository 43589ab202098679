// Combines partial reads into full reads. An error is delayed until the bytes before it have been returned.
#include "table/bytes/byte_source.hpp"

#include <utility>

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

}  // namespace concerto::data
