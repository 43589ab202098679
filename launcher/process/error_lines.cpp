// Only the error lines of the program `concerto` are held back. They are recognized by their prefix. With JSON output,
// no line is held back.
#include "process/error_lines.hpp"

#include <algorithm>
#include <utility>

#include "monitor/log/events.hpp"

namespace concerto {
namespace {

constexpr Tick kLongestHold{2'000};
constexpr std::size_t kMaxHeldLines = 64;
constexpr std::size_t kScreenLines = 24;
/// Only this many bytes of two lines are compared. It is less than the length to which a `JobFailure` truncates a line.
constexpr std::size_t kComparedBytes = 900;

}  // namespace

bool ErrorLines::hold_if_error(const PrintLine& line, Tick now) {
  if (events::is_json() || line.stream != OutputStream::kErr || !events::is_error_line(line.text) ||
      held_.size() == kMaxHeldLines) {
    note_shown(line.text);
    return false;
  }
  if (!deadline_) deadline_ = now + kLongestHold;
  const auto same = std::ranges::find_if(held_, [&](const HeldLine& held) {
    return held.text == line.text && std::ranges::find(held.ranks, line.rank) == held.ranks.end();
  });
  if (same == held_.end()) {
    held_.push_back({line.text, {line.rank}});
  } else {
    same->ranks.push_back(line.rank);
  }
  return true;
}

std::vector<ErrorLines::HeldLine> ErrorLines::take_held_lines() {
  deadline_.reset();
  std::ranges::reverse(held_);
  for (const HeldLine& held : held_) note_shown(held.text);
  return std::exchange(held_, {});
}

void ErrorLines::note_shown(const std::string& text) {
  if (screen_.size() == kScreenLines) screen_.pop_front();
  screen_.push_back(text.substr(0, kComparedBytes));
}

std::vector<std::string> ErrorLines::lines_to_quote(const JobFailure& failure, bool is_here) const {
  const std::vector<std::string>& lines = failure.last_lines;
  const auto error = std::find_if(lines.rbegin(), lines.rend(), events::is_error_line);
  if (lines.empty() || (error == lines.rend() && !is_here)) return lines;
  const std::string& reason = error == lines.rend() ? lines.back() : *error;
  if (std::ranges::find(screen_, reason.substr(0, kComparedBytes)) != screen_.end()) return {};
  return {reason};
}

}  // namespace concerto
