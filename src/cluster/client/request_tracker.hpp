// Derives the outcome of an operator's request from the store keys of the run. Does no I/O.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <utility>

#include "cluster/membership/roster.hpp"
#include "comm/store.hpp"

namespace concerto {

struct RequestOutcome {
  enum class Kind : std::uint8_t {
    kDone,         ///< The worker has left, the level is set, or training has resumed from the checkpoint.
    kRefused,      ///< The request was rejected, and nothing has changed.
    kInterrupted,  ///< The run ended or a worker was lost before the request completed.
  };
  Kind kind = Kind::kDone;
  std::string message;  ///< A one-line description.
};

class RequestTracker {
 public:
  /// Tracks the request at the key `run_keys::request(name)`.
  explicit RequestTracker(std::string name) : name_(std::move(name)) {}
  /// Processes an entry under `run_keys::kAll`, and returns the outcome once it is known. Entries must be passed in the
  /// order in which they were written, but may be replayed from the beginning.
  [[nodiscard]] std::optional<RequestOutcome> process_entry(const StoreEntry& entry);

 private:
  std::string name_;
  std::optional<Roster> grant_;
};

}  // namespace concerto
