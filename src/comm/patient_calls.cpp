// See patient_calls.hpp. Writes use compare-and-swap, which is safe to retry if a reply is lost. A watch starts at the
// revision of the preceding listing.
#include "comm/patient_calls.hpp"

#include <algorithm>

#include "comm/rendezvous.hpp"

namespace concerto {

bool may_pass(const Failure& failure) noexcept {
  return failure.kind == FailureKind::kLost || failure.kind == FailureKind::kTimeout ||
         failure.kind == FailureKind::kUnreachable;
}

Result<std::string> write_once(Store& store, const std::string& key, std::string_view value, Deadline deadline,
                               const std::stop_token& stop) {
  const Result<SwapOutcome> outcome = repeat_until(
      deadline, [&] { return store.compare_and_swap(key, 0, value); }, stop);
  if (!outcome) return outcome.failure();
  return outcome.value().swapped ? std::string(value) : outcome.value().present.value_or(StoreEntry{}).value;
}

Result<void> follow_until(Store& store, const std::string& prefix, Deadline deadline,
                          const std::function<bool(const StoreEntry&)>& is_enough, const std::stop_token& stop) {
  const auto follow = [&]() -> Result<void> {
    const Result<Store::Listing> listing = store.list(prefix);
    if (!listing) return listing.failure();
    if (std::ranges::any_of(listing.value().entries, is_enough)) return {};
    const auto watch = store.watch(prefix, listing.value().revision);
    if (!watch) return watch.failure();
    const std::stop_callback wake(stop, [&] { watch.value()->interrupt(); });
    while (time_until(deadline).count() > 0 && !stop.stop_requested()) {
      const Result<StoreWatch::Batch> batch = watch.value()->next(time_until(deadline));
      if (!batch) return batch.failure();
      for (const StoreEvent& event : batch.value().events) {
        if (!event.is_deletion && is_enough(event.entry)) return {};
      }
    }
    return {};
  };
  return repeat_until(deadline, follow, stop);
}

}  // namespace concerto
