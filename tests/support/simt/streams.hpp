// The streams of the host machine: work in order, done at once, or as late as a device may.
//
// Late streams are for tests of what goes in several streams: there a stream works only when somebody waits for it, or
// for an event that was recorded in it, so that a wait that is missing shows as memory that holds something else.
#pragma once

#include <functional>

namespace concerto::cuda {
class Stream;
}

namespace concerto::simt {

/// Process-wide, for tests of one thread. Streams that exist keep what they have.
void set_late_streams(bool are_late) noexcept;

void put_kernel(const cuda::Stream& stream, const void* entry, const char* name, std::function<void()> kernel);
/// The same for the work of a library, which does not count as a launch.
void put_work(const cuda::Stream& stream, std::function<void()> work);
/// Returns when it is done.
void run_now(const cuda::Stream& stream, std::function<void()> work);

}  // namespace concerto::simt
