// The streams of the host machine: work in order, done at once, or as late as a device may.
//
// Late streams are for tests of what goes in several streams: there a stream works only when somebody waits for it, or
// for an event that was recorded in it, so that a wait that is missing shows as memory that holds something else. What
// the host's thread does by itself (products, sorts) first catches up with its stream.
#pragma once

#include <functional>

namespace concerto::cuda {
class Stream;
}

namespace concerto::simt {

/// Process-wide, for tests of one thread. Streams that exist keep what they have.
void set_late_streams(bool are_late) noexcept;

/// Puts work into a stream.
void put_work(const cuda::Stream& stream, std::function<void()> work);
/// Returns when the stream has done all that was put in.
void catch_up(const cuda::Stream& stream);

}  // namespace concerto::simt
