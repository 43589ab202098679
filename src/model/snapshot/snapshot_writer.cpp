// The background thread that writes a process's checkpoint parts. In the process that holds the folder, it also polls
// for the other writers' receipts.
#include "model/snapshot/snapshot_writer.hpp"

#include <atomic>
#include <chrono>
#include <condition_variable>
#include <exception>
#include <iterator>
#include <map>
#include <mutex>
#include <set>
#include <thread>
#include <utility>

#include <fmt/format.h>

#include "base/check.hpp"
#include "base/system/large_array.hpp"
#include "model/snapshot/snapshot_format.hpp"

namespace concerto {

void SnapshotPart::add(SnapshotBlock block, std::uint32_t width, const float* first, std::size_t stride) {
  CONCERTO_CHECK(width > 0 && width <= snapshots::kMostPieceFloats && width <= stride,
                 "rows of a snapshot have an impossible width");
  const std::size_t rows = block.rows.size();
  if (rows == 0) return;
  std::vector<float> values;
  reserve_large(values, rows * width);
  const std::size_t together = stride == width ? rows : 1;
  for (std::size_t row = 0; row < rows; row += together) {
    values.insert(values.end(), first + row * stride, first + row * stride + together * width);
  }
  blocks_.push_back({std::move(block), width, std::move(values)});
}

class SnapshotWriter::Impl {
 public:
  Impl(SnapshotFolder* held, std::filesystem::path folder, std::uint64_t run, Rank writer, Log log)
      : held_folder_(held),
        folder_(std::move(folder)),
        run_(run),
        writer_(writer),
        log_(std::move(log)),
        thread_([this] { work(); }) {}

  ~Impl() {
    submit_request([&] { is_ending_ = true; });
    thread_.join();
  }

  [[nodiscard]] bool is_busy() const {
    const std::scoped_lock lock(mutex_);
    return is_busy_;
  }

  void write(std::uint64_t turn, SnapshotPart part) {
    wait_until([&] { return !is_busy_; });
    submit_request([&] {
      next_part_.emplace(turn, std::move(part));
      is_busy_ = true;
    });
  }

  void finish(std::uint64_t turn, SnapshotHead head, Rank writers) {
    CONCERTO_CHECK(held_folder_ != nullptr, "only the holder of the folder finishes snapshots");
    submit_request([&] { next_turns_[turn] = {std::move(head), writers}; });
  }

  void wait() {
    submit_request([] {});
    wait_until([&] { return served_ == asked_; });
  }

  void retire() { is_retired_ = true; }

  [[nodiscard]] SnapshotCounts counts() const {
    const std::scoped_lock lock(mutex_);
    return counts_;
  }

 private:
  struct FinishRequest {
    SnapshotHead head;
    Rank writers = 0;
  };
  static constexpr std::size_t kMaxPendingTurns = 8;
  /// The interval of polling for the other writers' receipt files. File systems send no notifications about writes from
  /// other machines.
  static constexpr std::chrono::milliseconds kPollInterval{50};

  template <class Change>
  void submit_request(const Change& change) {
    const std::scoped_lock lock(mutex_);
    change();
    ++asked_;
    changed_.notify_all();
  }

  template <class Holds>
  void wait_until(const Holds& holds) {
    std::unique_lock lock(mutex_);
    changed_.wait(lock, holds);
  }

  void work() {
    const auto is_asked = [&] { return served_ != asked_; };
    for (bool is_last = false; !is_last;) {
      std::unique_lock lock(mutex_);
      if (waiting_.empty()) changed_.wait(lock, is_asked);
      changed_.wait_for(lock, kPollInterval, is_asked);
      const std::uint64_t serving = asked_;
      is_last = is_ending_;
      waiting_.merge(std::exchange(next_turns_, {}));
      auto part = std::exchange(next_part_, std::nullopt);
      lock.unlock();
      if (part) {
        // First finish the checkpoints that have all their parts, so that they are not delayed and disk space is freed
        // for this part.
        finish_ready_snapshots(part->first);
        write_part(part->first, part->second);
      }
      finish_ready_snapshots();
      lock.lock();
      served_ = serving;
      changed_.notify_all();
    }
  }

  void write_part(std::uint64_t turn, SnapshotPart& part) {
    const auto begin = std::chrono::steady_clock::now();
    std::uint64_t bytes = 0;
    try {
      write_snapshot_part(folder_, run_, turn, writer_, part);
      for (const SnapshotPart::Rows& rows : part.blocks()) bytes += rows.values.size() * sizeof(float);
    } catch (const std::exception& error) {
      record_failure(error.what());
      if (held_folder_ != nullptr) failed_turns_.insert(turn);
    }
    part = {};
    const std::scoped_lock lock(mutex_);
    counts_.bytes += bytes;
    counts_.seconds += std::chrono::duration<double>(std::chrono::steady_clock::now() - begin).count();
    is_busy_ = false;
    changed_.notify_all();
  }

  void finish_ready_snapshots(std::optional<std::uint64_t> before = std::nullopt) {
    for (auto at = waiting_.begin(); at != waiting_.end() && (!before || at->first < *before);) {
      const auto turn = at++;
      if (!try_finish_snapshot(turn->first, turn->second)) continue;
      for (auto older = waiting_.begin(); older != turn; ++older) record_missing_parts(older->second);
      failed_turns_.erase(failed_turns_.begin(), failed_turns_.upper_bound(turn->first));
      waiting_.erase(waiting_.begin(), at);
    }
    // Drop excess pending checkpoints but keep the oldest, because a writer that is far behind completes that one
    // first.
    while (waiting_.size() > kMaxPendingTurns) {
      const auto dropped = waiting_.extract(std::next(waiting_.begin()));
      held_folder_->discard(dropped.key(), dropped.key());
      record_missing_parts(dropped.mapped());
    }
  }

  /// Tries to finish the checkpoint of turn `number`. Returns true if it has succeeded or failed, and false if parts
  /// are still missing.
  bool try_finish_snapshot(std::uint64_t number, const FinishRequest& turn) {
    if (failed_turns_.contains(number)) {
      held_folder_->discard(0, number);
      return true;
    }
    try {
      const std::optional<Snapshot> snapshot = held_folder_->finish(number, turn.head, turn.writers);
      if (!snapshot) return false;
      const std::string name = snapshot->path.filename().string();
      log_.info(fmt::format("checkpoint {} is written: {:.1f} MB in {}", name,
                            static_cast<double>(snapshot->bytes()) / 1e6, folder_.string()));
      const std::scoped_lock lock(mutex_);
      ++counts_.finished;
      counts_.newest = name;
    } catch (const std::exception& error) {
      record_failure(error.what());
    }
    return true;
  }

  void record_missing_parts(const FinishRequest& turn) {
    record_failure(fmt::format("not all {} parts of epoch {} arrived", turn.writers, turn.head.epoch));
  }

  void record_failure(const std::string& why) {
    if (!is_retired_) log_.warn("a checkpoint was not written, but training continues: " + why);
    const std::scoped_lock lock(mutex_);
    ++counts_.failed;
  }

  SnapshotFolder* held_folder_;  ///< Null if another process holds the folder.
  std::filesystem::path folder_;
  std::uint64_t run_;
  Rank writer_;
  Log log_;
  std::atomic<bool> is_retired_ = false;

  // Only the background thread uses these two members.
  std::map<std::uint64_t, FinishRequest> waiting_;
  /// The turns in which this writer's part failed, if it holds the folder. The failure has already been reported.
  std::set<std::uint64_t> failed_turns_;

  mutable std::mutex mutex_;  ///< Guards the members below.
  std::condition_variable changed_;
  std::optional<std::pair<std::uint64_t, SnapshotPart>> next_part_;
  std::map<std::uint64_t, FinishRequest> next_turns_;
  std::uint64_t asked_ = 0;
  std::uint64_t served_ = 0;
  bool is_busy_ = false;
  bool is_ending_ = false;
  SnapshotCounts counts_;
  std::thread thread_;
};

SnapshotWriter::SnapshotWriter(SnapshotFolder& folder, Rank writer, Log log)
    : impl_(std::make_unique<Impl>(&folder, folder.path(), folder.run(), writer, std::move(log))) {}

SnapshotWriter::SnapshotWriter(const std::filesystem::path& folder, std::uint64_t run, Rank writer, Log log)
    : impl_(std::make_unique<Impl>(nullptr, folder, run, writer, std::move(log))) {}

SnapshotWriter::~SnapshotWriter() = default;

bool SnapshotWriter::is_busy() const {
  return impl_->is_busy();
}

void SnapshotWriter::write(std::uint64_t turn, SnapshotPart part) {
  impl_->write(turn, std::move(part));
}

void SnapshotWriter::finish(std::uint64_t turn, SnapshotHead head, Rank writers) {
  impl_->finish(turn, std::move(head), writers);
}

void SnapshotWriter::wait() {
  impl_->wait();
}

void SnapshotWriter::retire() {
  impl_->retire();
}

SnapshotCounts SnapshotWriter::counts() const {
  return impl_->counts();
}

}  // namespace concerto
