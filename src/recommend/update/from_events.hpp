// Updates a model from an event store.
#pragma once

#include "recommend/update/update.hpp"

namespace concerto {

/// Removes the erased users, and learns `data.added`, which may be empty, with the events that the model lacks. The
/// result records how far the store was read, and is a plain copy if there was nothing to do. No event makes it fail.
/// Throws Error{kBadInput} if some of these events were pruned.
[[nodiscard]] Model updated_from_events(const Model& old, const std::string& address, const UpdateData& data,
                                        ThreadPool& pool, const Log& log);

}  // namespace concerto
