// Records travel as the course of a snapshot does (see asynchronous_epochs.hpp).
#include "runtime/asynchronous_epochs.hpp"

#include <string>

#include "concerto/train/state.hpp"

namespace concerto {

void EpochHistory::extend_to(std::uint32_t epoch) {
  for (auto last = static_cast<std::uint32_t>(records_.size()); last < epoch; ++last) {
    records_.emplace_back().epoch = last + 1;
  }
}

const EpochRecord& EpochHistory::add(std::uint32_t epoch, double seconds) {
  extend_to(epoch);
  records_[epoch - 1].seconds = seconds;
  return records_[epoch - 1];
}

std::vector<std::byte> EpochHistory::encode(std::size_t most_bytes) const {
  TrainingCourse course;
  course.epoch = course.best_epoch = 1;
  for (course.epochs = records_;; course.epochs.resize(course.epochs.size() / 2)) {
    const std::string text = encode_course(course);
    const auto bytes = std::as_bytes(std::span(text));
    if (bytes.size() <= most_bytes || course.epochs.empty()) return {bytes.begin(), bytes.end()};
  }
}

bool EpochHistory::merge(std::span<const std::byte> bytes) {
  auto course = parse_course({reinterpret_cast<const char*>(bytes.data()), bytes.size()});
  if (!course) return false;
  extend_to(static_cast<std::uint32_t>(course->epochs.size()));
  for (std::size_t i = 0; i < course->epochs.size(); ++i) {
    EpochRecord& theirs = course->epochs[i];
    if (records_[i].seconds == 0.0 && theirs.epoch == records_[i].epoch) records_[i] = std::move(theirs);
  }
  return true;
}

}  // namespace concerto
