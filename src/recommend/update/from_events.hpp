// Updates a model from an event store.
#pragma once

#include "recommend/update/update.hpp"

namespace concerto {

/// Removes the erased users, and learns the events that the model lacks together with `data.added`, which may be empty.
/// The result records how far the store was read, and is a plain copy if there was nothing to do. The content of an
/// event never causes a failure. Throws Error{kBadInput} if events that the model lacks were pruned.
[[nodiscard]] Model updated_from_events(const Model& old, const std::string& address, const UpdateData& data,
                                        ThreadPool& pool, const Log& log);

}  // namespace concerto
