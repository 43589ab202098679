// The network of a case: every connection among the ranks of a run passes a relay of this process.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "concerto/base/ids.hpp"

#include "config/toml/sweep.hpp"

namespace concerto::bench {

/// From its making to its end, which ends all connections. A thread, of little work beside that of training.
class SlowNetwork {
 public:
  /// Takes ports of this machine's loopback. Error{kIo} where too few can be had. Phases count from when
  /// `is_training` first says yes; the relay's thread asks it every 2 ms until then.
  SlowNetwork(const SweepNetwork& network, Rank ranks, std::uint64_t seed, std::function<bool()> is_training);
  ~SlowNetwork();
  SlowNetwork(const SlowNetwork&) = delete;
  SlowNetwork& operator=(const SlowNetwork&) = delete;

  /// Of the run whose connections are to pass.
  [[nodiscard]] std::vector<std::string> settings() const;

 private:
  class Impl;
  std::unique_ptr<Impl> impl_;
};

}  // namespace concerto::bench
