// Encodes progress reports as MessagePack arrays without field names. They must be small, because etcd keeps every
// version of a key until it is compacted.
#include "monitor/progress.hpp"

#include <chrono>

#include <nlohmann/json.hpp>

namespace concerto::monitor {
namespace {

using Record = nlohmann::json;

template <class Visit>
void visit_fields(EpochPoint& point, const Visit& visit) {
  visit(point.epoch, point.loss, point.test, point.validation, point.is_sampled);
}

template <class Visit>
void visit_fields(RunProgress& run, const Visit& visit) {
  visit(run.epoch, run.epochs, run.interactions, run.epoch_seconds, run.epoch_time, run.checkpoint_time, run.level,
        run.is_synchronous, run.points);
}

template <class Visit>
void visit_fields(WorkerProgress& one, const Visit& visit) {
  visit(one.rank, one.incarnation, one.host, one.time, one.compute_seconds, one.waiting_seconds, one.pace,
        one.staleness, one.bytes_sent, one.resident_bytes, one.consistency, one.run);
}

template <class T>
constexpr bool kHasFields =
    std::is_same_v<T, EpochPoint> || std::is_same_v<T, RunProgress> || std::is_same_v<T, WorkerProgress>;

template <class T>
Record to_msgpack_record(T& value) {
  Record record = Record::array();
  if constexpr (kHasFields<T>) {
    visit_fields(value, [&](auto&... field) { (record.push_back(to_msgpack_record(field)), ...); });
  } else if constexpr (requires { value.has_value(); }) {
    record = value ? to_msgpack_record(*value) : Record();
  } else if constexpr (std::is_same_v<T, std::vector<EpochPoint>>) {
    for (EpochPoint& point : value) record.push_back(to_msgpack_record(point));
  } else {
    record = value;
  }
  return record;
}

/// Decodes `record` into `value`. Extra trailing fields, which a later version may add, are ignored.
template <class T>
void read_record(const Record& record, T& value) {
  if constexpr (kHasFields<T>) {
    std::size_t next = 0;
    visit_fields(value, [&](auto&... field) { (read_record(record.at(next++), field), ...); });
  } else if constexpr (requires { value.has_value(); }) {
    if (!record.is_null()) read_record(record, value.emplace());
  } else if constexpr (std::is_same_v<T, std::vector<EpochPoint>>) {
    for (const Record& point : record) read_record(point, value.emplace_back());
  } else {
    record.get_to(value);
  }
}

}  // namespace

std::string progress_key(Rank rank) {
  return std::string(kProgressFolder).append(std::to_string(rank)).append(kProgressName);
}

std::string encode_progress(const WorkerProgress& progress) {
  WorkerProgress fields = progress;
  std::string bytes;
  Record::to_msgpack(to_msgpack_record(fields), bytes);
  return bytes;
}

std::optional<WorkerProgress> parse_progress(std::string_view text) {
  constexpr std::size_t kMostBytes = 8'192;  // Bounds the recursion of the parser on deeply nested input.
  if (text.size() > kMostBytes) return std::nullopt;
  try {
    WorkerProgress progress;
    read_record(Record::from_msgpack(text), progress);
    return progress;
  } catch (const Record::exception&) {
    return std::nullopt;
  }
}

double seconds_since_1970() noexcept {
  return std::chrono::duration<double>(std::chrono::system_clock::now().time_since_epoch()).count();
}

}  // namespace concerto::monitor
