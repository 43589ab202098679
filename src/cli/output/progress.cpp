// Progress of training. The time left assumes that the epochs to come take as long as those done, evaluation included.
#include "cli/output/progress.hpp"

#include <algorithm>
#include <chrono>
#include <memory>

#include <fmt/format.h>

namespace concerto {
namespace {

using Clock = std::chrono::steady_clock;
constexpr std::chrono::milliseconds kRedraw{100};
constexpr std::size_t kBarWidth = 30;

double seconds_between(Clock::time_point begin, Clock::time_point end) {
  return std::chrono::duration<double>(end - begin).count();
}

class Progress {
 public:
  Progress(Console& console, std::uint32_t epochs, std::uint64_t entries)
      : console_(console), epochs_(epochs), entries_(entries), begin_(Clock::now()), last_drawn_(begin_) {}

  /// Clears an unfinished bar.
  ~Progress() { clear_bar(); }

  Progress(const Progress&) = delete;
  Progress& operator=(const Progress&) = delete;

  void step(std::uint32_t epoch_number, double share) {
    if (first_epoch_ == 0) first_epoch_ = epoch_number;
    const Clock::time_point now = Clock::now();
    if (!console_.shows_bar || now - last_drawn_ < kRedraw) return;
    last_drawn_ = now;
    const double done = epoch_number - 1 + share;
    const double done_here = done - (first_epoch_ - 1);
    const double elapsed = seconds_between(begin_, now);
    const auto filled = static_cast<std::size_t>(done / epochs_ * kBarWidth);
    const std::string bar =
        fmt::format("epoch {}/{} [{}{}] {:.0f} %  {} updates/s  {} left", epoch_number, epochs_,
                    std::string(filled, '='), std::string(kBarWidth - filled, ' '), 100.0 * done / epochs_,
                    count_text(static_cast<double>(entries_) * done_here / elapsed),
                    duration_text(elapsed / done_here * (epochs_ - done)));
    const std::size_t erased = drawn_width_ > bar.size() ? drawn_width_ - bar.size() : 0;
    console_.err << '\r' << bar << std::string(erased, ' ') << std::flush;
    drawn_width_ = bar.size();
  }

  void epoch(const EpochRecord& record) {
    clear_bar();
    if (record.last_epoch > 0) epochs_ = record.last_epoch;
    if (first_epoch_ == 0 || record.epoch < first_epoch_) first_epoch_ = record.epoch;
    if (console_.shows_bar) return print_row(record);
    std::string line =
        fmt::format("epoch {}/{}  {}  {} updates/s", record.epoch, epochs_, duration_text(record.seconds),
                    count_text(static_cast<double>(entries_) / std::max(record.seconds, 1e-9)));
    if (record.loss) line += fmt::format("  loss {:.6g}", *record.loss);
    for (const auto& [name, value] : record.test) line += fmt::format("  {} {:.4f}", name, value);
    if (!record.test.empty() && record.ranked_one_in > 1) {
      line += fmt::format(" (ranking metrics on 1 in {} users)", record.ranked_one_in);
    }
    if (!record.validation.empty()) {
      line += "  validation:";
      for (const auto& [name, value] : record.validation) line += fmt::format(" {} {:.4f}", name, value);
    }
    if (record.last_epoch > record.epoch) line += "  converged";
    events::Fields fields = {
        {"epoch", std::uint64_t{record.epoch}},
        {"epochs", std::uint64_t{epochs_}},
        {"seconds", record.seconds},
        {"interactions_per_second", static_cast<double>(entries_) / std::max(record.seconds, 1e-9)}};
    if (record.loss) fields.emplace_back("loss", *record.loss);
    if (!record.test.empty()) fields.emplace_back("test", record.test);
    if (!record.validation.empty()) fields.emplace_back("validation", record.validation);
    if (record.epoch < epochs_) {
      const double each = seconds_between(begin_, Clock::now()) / (record.epoch - first_epoch_ + 1);
      line += fmt::format("  {} left", duration_text(each * (epochs_ - record.epoch)));
      fields.emplace_back("seconds_left", each * (epochs_ - record.epoch));
    }
    log_event(console_, "epoch", line, fields);
  }

 private:
  void clear_bar() {
    if (drawn_width_ == 0) return;
    console_.err << '\r' << std::string(drawn_width_, ' ') << '\r' << std::flush;
    drawn_width_ = 0;
  }

  void print_row(const EpochRecord& record) {
    std::string header;
    std::string row;
    const auto add = [&](const std::string& name, const std::string& value, std::size_t least_width) {
      header += fmt::format("  {:>{}}", name, least_width);
      row += fmt::format("  {:>{}}", value, std::max(least_width, name.size()));
    };
    add("epoch", fmt::format("{}/{}", record.epoch, epochs_), 7);
    add("time", duration_text(record.seconds), 10);
    if (record.loss) add("loss", fmt::format("{:.6g}", *record.loss), 11);
    for (const auto& [name, value] : record.test) {
      const bool is_sampled = record.ranked_one_in > 1 && name.contains('@');
      add(name, fmt::format("{}{:.4f}", is_sampled ? "~" : "", value), 7);
    }
    for (const auto& [name, value] : record.validation) add("valid " + name, fmt::format("{:.4f}", value), 7);
    if (!header_.starts_with(header)) {
      if (row.contains('~')) console_.log.info(fmt::format("~ marks a value for 1 in {} users", record.ranked_one_in));
      console_.err << (header_ = header) << '\n';
    }
    console_.err << row << (record.last_epoch > record.epoch ? "  converged\n" : "\n") << std::flush;
  }

  Console& console_;
  std::uint32_t epochs_;
  std::uint32_t first_epoch_ = 0;  ///< that it was told of: not 1 in a resumed run
  std::uint64_t entries_;
  std::chrono::steady_clock::time_point begin_;
  std::chrono::steady_clock::time_point last_drawn_;
  std::size_t drawn_width_ = 0;
  std::string header_;  ///< of the table on a terminal
};

}  // namespace

TrainObserver show_progress(Console& console, std::uint32_t epochs, std::uint64_t entries) {
  const auto progress = std::make_shared<Progress>(console, epochs, entries);
  return {std::bind_front(&Progress::step, progress), std::bind_front(&Progress::epoch, progress)};
}

std::string duration_text(double seconds) {
  if (seconds < 0.0995) return fmt::format("{:.0f} ms", seconds * 1e3);
  if (seconds < 60.0) return fmt::format("{:.1f} s", seconds);
  const auto whole = static_cast<std::uint64_t>(seconds);
  if (whole < 3600) return fmt::format("{} min {:02} s", whole / 60, whole % 60);
  return fmt::format("{} h {:02} min", whole / 3600, whole / 60 % 60);
}

std::string count_text(double count) {
  if (count >= 1e9) return fmt::format("{:.1f} G", count / 1e9);
  if (count >= 1e6) return fmt::format("{:.1f} M", count / 1e6);
  if (count >= 1e3) return fmt::format("{:.0f} k", count / 1e3);
  return fmt::format("{:.0f}", count);
}

}  // namespace concerto
