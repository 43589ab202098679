// Copies between ordinary host memory and the device that nobody waits for while they travel.
//
// A copy from or to ordinary memory makes the host wait for the stream. These go through pinned memory: downloads in a
// stream of their own, beside later work; uploads in the order of the work. Neither knows what it copies.
#pragma once

#include <array>
#include <cstddef>
#include <vector>

#include "runtime/runtime.hpp"

namespace concerto::cuda {

class Downloads {
 public:
  Downloads() = default;
  ~Downloads();
  Downloads(const Downloads&) = delete;
  Downloads& operator=(const Downloads&) = delete;

  /// Begins to copy what is at `device` once all is done that `work` has been given so far. Until finish() nothing may
  /// write there, and `host` has not got it.
  void begin(const Stream& work, void* host, const void* device, std::size_t bytes);
  /// The same once `ready` is reached.
  void begin(const Event& ready, void* host, const void* device, std::size_t bytes);
  /// Returns when all that was begun is at its place, in the order in which it was begun.
  void finish();
  /// What was begun never reaches the host.
  void forget() noexcept;

  /// The most pinned memory that it takes. Beyond that, begin() finishes earlier copies.
  static constexpr std::size_t kMostBytes = std::size_t{64} << 20U;

 private:
  struct Copy {
    std::byte* host = nullptr;
    std::size_t bytes = 0;
  };
  Stream copies_;
  Event computed_;
  Event copied_;
  PinnedBytes pinned_;
  std::vector<Copy> begun_;  ///< They lie one after another in `pinned_`.
  std::size_t used_ = 0;
};

class Uploads {
 public:
  Uploads() = default;
  ~Uploads();
  Uploads(const Uploads&) = delete;
  Uploads& operator=(const Uploads&) = delete;

  /// Copies to the device in the order of `stream`, which must be the same at each call. `host` may be changed or freed
  /// on return. Waits only where kSlots pieces are on their way.
  void copy(const Stream& stream, void* device, const void* host, std::size_t bytes);

  static constexpr std::size_t kSlots = 32;
  static constexpr std::size_t kSlotBytes = std::size_t{256} << 10;

 private:
  struct Slot {
    PinnedBytes pinned;
    Event copied;
  };
  std::array<Slot, kSlots> slots_;  ///< taken in turn
  std::size_t next_ = 0;
};

}  // namespace concerto::cuda
