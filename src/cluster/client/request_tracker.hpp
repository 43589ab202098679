// What has become of an operator's request, as the keys of the run tell it. Pure.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <utility>

#include "concerto/comm/store.hpp"
#include "concerto/node/roster.hpp"

namespace concerto {

struct RequestOutcome {
  enum class Kind : std::uint8_t {
    kDone,       ///< the rank is gone, the level is set, or training goes on from the snapshot
    kRefused,    ///< nothing has changed
    kOvertaken,  ///< by the end of the run, or by the loss of the rank
  };
  Kind kind = Kind::kDone;
  std::string words;  ///< one line
};

class RequestTracker {
 public:
  /// Of run_keys::request(name).
  explicit RequestTracker(std::string name) : name_(std::move(name)) {}
  /// Takes entries under run_keys::kAll in the order of their writing, also again from the first, until one decides.
  [[nodiscard]] std::optional<RequestOutcome> take(const StoreEntry& entry);

 private:
  std::string name_;
  std::optional<Roster> grant_;
};

}  // namespace concerto
