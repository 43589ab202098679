// Admits callbacks from other threads until it is shut, after which the objects that they use can be destroyed safely.
#pragma once

#include <condition_variable>
#include <mutex>

namespace concerto {

class CallbackGate {
 public:
  class Pass {
   public:
    explicit Pass(CallbackGate& gate) : gate_(&gate) {
      const std::lock_guard lock(gate_->mutex_);
      is_in_ = !gate_->is_shut_;
      if (is_in_) ++gate_->inside_;
    }
    ~Pass() {
      if (!is_in_) return;
      const std::lock_guard lock(gate_->mutex_);
      if (--gate_->inside_ == 0) gate_->empty_.notify_all();
    }
    Pass(const Pass&) = delete;
    Pass& operator=(const Pass&) = delete;
    explicit operator bool() const noexcept { return is_in_; }

   private:
    CallbackGate* gate_;
    bool is_in_ = false;
  };
  /// Stops admitting callbacks, and waits for the running ones to finish.
  void shut() {
    std::unique_lock lock(mutex_);
    is_shut_ = true;
    empty_.wait(lock, [&] { return inside_ == 0; });
  }

 private:
  std::mutex mutex_;
  std::condition_variable empty_;
  int inside_ = 0;
  bool is_shut_ = false;
};

}  // namespace concerto
