// Records and reads the provenance of a model.
#include "load/provenance.hpp"

#include <cstdlib>
#include <string_view>

#include <fmt/chrono.h>
#include <fmt/format.h>
#include <sys/stat.h>

#include "concerto/base/error.hpp"

#include "base/checksum.hpp"
#include "base/codec/decimal.hpp"
#include "base/system/pages.hpp"
#include "data/features/feature_table.hpp"
#include "events/address.hpp"
#include "io/storage/storage.hpp"
#include "model/adjustments.hpp"
#include "model/manifest.hpp"

namespace concerto {
namespace {

constexpr const char* kEpochVariable = "SOURCE_DATE_EPOCH";

std::string format_utc_time(std::time_t time) {
  return fmt::format("{:%Y-%m-%dT%H:%M:%SZ}", fmt::gmtime(time));
}

std::optional<std::time_t> source_date_epoch() {
  constexpr std::time_t kYear10000 = 253'402'300'800;
  const char* const given = std::getenv(kEpochVariable);
  if (given == nullptr) return std::nullopt;
  const std::string_view text = given;
  const std::time_t time = parse_exactly<std::time_t>(text).value_or(-1);
  if (time < 0 || time >= kYear10000) {
    throw Error(ErrorCode::kBadInput, fmt::format("must be a Unix timestamp in seconds, not \"{}\"", text),
                kEpochVariable);
  }
  return time;
}

}  // namespace

DataSource inspect_data_source(const std::string& path) {
  DataSource source{path, std::nullopt, std::nullopt, source_date_epoch()};
  if (is_postgres_url(path)) return source;
  struct stat status {};
  if (::stat(path.c_str(), &status) == 0 && S_ISREG(status.st_mode)) {
    source.bytes = static_cast<std::uint64_t>(status.st_size);
    source.modified = status.st_mtime;
  } else if (const storage::Entry object = storage::status(path); object.kind == storage::Kind::kFile) {
    source.bytes = object.size;
    source.modified = object.modified_ns / 1'000'000'000;
  }
  return source;
}

void record_training(Provenance& provenance, const DataSource& source, const Dataset& train) {
  provenance.at = format_utc_time(source.epoch.value_or(std::time(nullptr)));
  provenance.version = CONCERTO_VERSION;
  provenance.data = source.path;
  provenance.data_bytes = source.bytes;
  provenance.data_modified = source.modified ? format_utc_time(*source.modified) : "";
  provenance.users = train.lengths(Side::kUsers).rows_with_entries();
  provenance.items = train.lengths(Side::kItems).rows_with_entries();
  provenance.entries = train.entries();
  for (const auto& [store, cursor] : source.events) record_event_cursor(provenance, store, cursor);
}

Provenance provenance_of_update(Provenance provenance, const DataSource& source, const Dataset& all) {
  provenance.trained_at = provenance.time_of_training();
  record_training(provenance, source, all);
  provenance.epochs = provenance.epochs.value_or(0);
  ++provenance.updates;
  // These describe the model before the update.
  provenance.log_end.reset();
  provenance.failed_run.clear();
  provenance.other_fields.clear();
  return provenance;
}

void record_change(Provenance& provenance) {
  provenance.trained_at = provenance.time_of_training();
  provenance.at = format_utc_time(source_date_epoch().value_or(std::time(nullptr)));
}

bool was_updated(const Model& model) {
  const DataConfig& data = model.config->data;
  const bool has_test_set = (data.split && data.split->test > 0.0) || !data.test.empty();
  // Version 0.3 did not count updates, but an update cleared the metrics.
  return model.trained.updates > 0 || (model.metrics.empty() && has_test_set);
}

std::string removal_key(Side side, std::string_view id) {
  std::string scratch;
  const std::string text = fmt::format("{} {}", side_name(side), feature_token(id, scratch));
  return checksum_text(checksum(std::as_bytes(std::span(text))));
}

data::LogEnd history_end_time(const Model& model) {
  if (const auto& end = model.trained.log_end) return {end->seconds, end->last_week};
  const SharedTimestamps& seconds = adjustments_of(model).seconds;
  if (!seconds) return {model.reference_time.value_or(data::kUndated)};
  const data::LogEnd end = data::HourlyCounts(*seconds).end();
  drop_file_pages(std::as_bytes(*seconds));
  return end;
}

void record_history_end(Provenance& provenance, const data::LogEnd& end, unsigned doubts) {
  if (end.seconds > data::kUndated) provenance.log_end = {end.seconds, end.last_week, doubts};
}

EventCursorsByStore event_cursors_of(const Provenance& provenance) {
  EventCursorsByStore cursors;
  for (const auto& [store, position] : provenance.event_positions) {
    cursors[store].position = position;
    // Use the stored commit time (stamp) only if it belongs to this position. An update by version 0.4 moves the
    // position but not the stamp.
    const auto stamp = provenance.event_stamps.find(store);
    if (stamp != provenance.event_stamps.end() && stamp->second.first == position)
      cursors[store].stamp = stamp->second.second;
  }
  return cursors;
}

void record_event_cursor(Provenance& provenance, const std::string& store, const EventCursor& cursor) {
  provenance.event_positions[store] = cursor.position;
  if (cursor.stamp) provenance.event_stamps[store] = {cursor.position, *cursor.stamp};
}

Provenance provenance_of_model(const std::string& path) {
  return is_model(path) ? load_manifest(path).trained : Provenance();
}

EventCursorsByStore event_cursors_of_model(const std::string& path) try {
  return event_cursors_of(provenance_of_model(path));
} catch (const Error& error) {
  if (error.code() == ErrorCode::kIo) throw;
  return {};
}

}  // namespace concerto
