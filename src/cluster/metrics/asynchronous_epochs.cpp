// Implements `EpochHistory` (see asynchronous_epochs.hpp). Records are encoded like the training history in a
// checkpoint.
#include "cluster/metrics/asynchronous_epochs.hpp"

#include <string>

#include "train/state.hpp"

namespace concerto {
namespace {

bool has_epoch_metrics(const EpochRecord& record) {
  return record.loss || !record.validation.empty();
}

}  // namespace

std::vector<std::byte> encode_records(std::span<const EpochRecord> records) {
  TrainingCourse course;
  course.epoch = course.best_epoch = 1;
  course.epochs.assign(records.begin(), records.end());
  const std::string text = encode_course(course);
  const auto bytes = std::as_bytes(std::span(text));
  return {bytes.begin(), bytes.end()};
}

std::optional<std::vector<EpochRecord>> parse_records(std::span<const std::byte> bytes) {
  auto course = parse_course({reinterpret_cast<const char*>(bytes.data()), bytes.size()});
  if (!course) return std::nullopt;
  return std::move(course->epochs);
}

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

void EpochHistory::merge_record(EpochRecord record) {
  if (record.epoch == 0 || record.epoch > records_.size() + 1) return;
  extend_to(record.epoch);
  EpochRecord& own = records_[record.epoch - 1];
  if (!has_epoch_metrics(own) && (has_epoch_metrics(record) || own.seconds == 0.0)) own = std::move(record);
}

void EpochHistory::drop_unmeasured_after(std::uint32_t epoch) {
  while (records_.size() > epoch && !has_epoch_metrics(records_.back())) records_.pop_back();
}

TrainingCourse EpochHistory::history_until(std::uint32_t epoch) const {
  TrainingCourse course;
  course.epoch = course.best_epoch = epoch;
  for (const EpochRecord& record : records_) {
    if (record.epoch > epoch) break;
    course.epochs.push_back(record);
    if (record.loss) course.last_loss = record.loss;
    for (const auto& [name, score] : record.validation) {
      if (name == stop_metric_.name) course.best_score = score;
    }
  }
  return course;
}

std::vector<std::byte> EpochHistory::encode(std::size_t most_bytes) const {
  for (std::size_t count = records_.size();; count /= 2) {
    std::vector<std::byte> bytes = encode_records(std::span(records_).first(count));
    if (bytes.size() <= most_bytes || count == 0) return bytes;
  }
}

bool EpochHistory::merge(std::span<const std::byte> bytes) {
  auto records = parse_records(bytes);
  if (!records) return false;
  for (EpochRecord& record : *records) merge_record(std::move(record));
  return true;
}

}  // namespace concerto
