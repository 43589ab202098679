// Messages between workers that the receiver need not expect. They share the connections of a communicator, but are no
// operations: nobody waits for them, and they have no time limit. The letters from one worker arrive in order.
#pragma once

#include <cstddef>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "concerto/base/ids.hpp"

namespace concerto {

struct Letter {
  Rank peer = 0;
  std::vector<std::byte> head;                         ///< At most a few hundred bytes.
  std::shared_ptr<const std::vector<std::byte>> body;  ///< It may be null when it is posted, and then arrives empty.
};

/// Thread-safe. The caller must limit how much it posts to a peer that does not answer.
class Mailbox {
 public:
  virtual ~Mailbox() = default;
  virtual void post(std::vector<Letter> letters) = 0;
  [[nodiscard]] virtual std::vector<Letter> take_letters() = 0;
  /// `notify` is called from the network's thread when a letter has arrived or a connection has ended. It must not
  /// block, or use the communicator.
  virtual void on_letter(std::function<void()> notify) = 0;
  /// Returns a peer whose connection has ended. Any operation with that peer fails the communicator.
  [[nodiscard]] virtual std::optional<Rank> lost_peer() = 0;
  /// Treats the connection with a peer as ended.
  virtual void give_up_on(Rank peer, const std::string& why) = 0;
};

}  // namespace concerto
