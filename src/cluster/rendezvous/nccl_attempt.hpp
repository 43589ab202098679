// Connects NCCL so that every worker learns whether it succeeded on all workers.
#pragma once

#include <functional>
#include <memory>
#include <stop_token>
#include <string>

#include "base/result.hpp"
#include "comm/communicator.hpp"
#include "comm/formation.hpp"
#include "comm/store.hpp"

namespace concerto {

/// One worker's attempt to connect. Workers publish their outcomes in the store, and the first failure cancels the
/// attempts of all others. This object must outlive the communicator that it returns.
class NcclAttempt {
 public:
  /// Connects with the given formation, whose stop token cancels the call. May throw an Error.
  using Connect = std::function<Result<std::unique_ptr<Communicator>>(const Formation&)>;

  struct Outcome {
    std::unique_ptr<Communicator> communicator;  ///< Null on all workers if any of them failed.
    Failure failure;  ///< If any worker failed, the cause and that worker. It is the same on all workers.
  };

  explicit NcclAttempt(Formation formation);

  /// Calls `connect` and waits for the outcomes of all `size` workers. Returns a `Failure` only if the workers could
  /// not agree, because one is missing, the store has failed or the formation was stopped. `prefix` is part of the
  /// store keys, as in `GlooOptions`.
  [[nodiscard]] Result<Outcome> run(Store& store, Rank place, Rank size, const std::string& prefix,
                                    const CommLimits& limits, const Connect& connect);

 private:
  Formation formation_;
  std::stop_source cancel_;
  std::stop_callback<std::function<void()>> forward_stop_;
};

}  // namespace concerto
