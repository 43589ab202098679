// Implements `JobWatch`. For each key prefix, a thread lists the keys and then watches them, and starts over after a
// failure.
#include "monitor/job_watch.hpp"

#include <chrono>

#include "comm/run_keys.hpp"
#include "http/periodic_task.hpp"

namespace concerto::monitor {

void JobWatch::start_watching(Store& store) {
  for (const std::string_view prefix : {run_keys::kRosters, kProgressFolder}) {
    threads_.emplace_back([this, &store, prefix](const std::stop_token& stop) {
      while (!watch_keys(store, prefix, stop) && serve::sleep_unless_stopped(std::chrono::seconds(1), stop)) {
      }
    });
  }
}

void JobWatch::catch_up(Store& store) {
  for (const std::string_view prefix : {run_keys::kRosters, kProgressFolder}) {
    const Result<Store::Listing> listing = store.list(prefix);
    if (!listing) return;
    for (const StoreEntry& entry : listing.value().entries) apply_entry(entry, true);
  }
}

void JobWatch::apply_entry(const StoreEntry& entry, bool is_news) {
  if (entry.key.starts_with(run_keys::kRosters)) {
    const std::optional<Roster> roster = parse_roster(entry.value);
    const std::scoped_lock lock(mutex_);
    if (roster) history_.record(*roster, is_news ? std::optional(seconds_since_1970()) : std::nullopt);
  } else if (entry.key.ends_with(kProgressName)) {
    std::optional<WorkerProgress> progress = parse_progress(entry.value);
    const std::scoped_lock lock(mutex_);
    if (progress && entry.key == progress_key(progress->rank)) history_.record(*std::move(progress));
  }
}

/// Lists and then watches the keys with this prefix. Returns true when a stop is requested, and false after a failure.
bool JobWatch::watch_keys(Store& store, std::string_view prefix, const std::stop_token& stop) {
  const Result<Store::Listing> listing = store.list(prefix);
  if (!listing) return false;
  for (const StoreEntry& entry : listing.value().entries) apply_entry(entry, false);
  const auto watch = store.watch(prefix, listing.value().revision);
  if (!watch) return false;
  const std::stop_callback wake(stop, [&watch] { watch.value()->interrupt(); });
  while (!stop.stop_requested()) {
    const Result<StoreWatch::Batch> batch = watch.value()->next(std::chrono::minutes(1));
    if (!batch) return false;
    for (const StoreEvent& event : batch.value().events) {
      if (!event.is_deletion) apply_entry(event.entry, true);
    }
  }
  return true;
}

}  // namespace concerto::monitor
