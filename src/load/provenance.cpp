// Builds and reads the provenance JSON of a model.
#include "load/provenance.hpp"

#include <cstdlib>
#include <string_view>

#include <fmt/chrono.h>
#include <fmt/format.h>
#include <nlohmann/json.hpp>
#include <sys/stat.h>

#include "concerto/base/error.hpp"
#include "concerto/model/model.hpp"

#include "base/checksum.hpp"
#include "base/codec/decimal.hpp"
#include "base/system/pages.hpp"
#include "data/features/feature_table.hpp"
#include "events/address.hpp"
#include "io/storage/storage.hpp"
#include "load/json_text.hpp"
#include "model/adjustments.hpp"

namespace concerto {
namespace {

using Json = nlohmann::ordered_json;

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

std::string provenance_json(const DataSource& source, const Dataset& train, std::uint32_t epochs) {
  Json json;
  json["at"] = format_utc_time(source.epoch.value_or(std::time(nullptr)));
  json["version"] = CONCERTO_VERSION;
  json["data"] = source.path;
  if (source.bytes) json["data_bytes"] = *source.bytes;
  if (source.modified) json["data_modified"] = format_utc_time(*source.modified);
  json["users"] = train.lengths(Side::kUsers).rows_with_entries();
  json["items"] = train.lengths(Side::kItems).rows_with_entries();
  json["entries"] = train.entries();
  json["epochs"] = epochs;
  return with_event_cursors(json.dump(-1, ' ', false, Json::error_handler_t::replace), source.events);
}

std::string provenance_of_update(const std::string& before, const DataSource& source, const Dataset& all,
                                 const std::string& digest) {
  constexpr std::size_t kMostInputs = 1000;
  const auto count = [&before](const char* name) {
    return static_cast<std::uint32_t>(json_number(before, name).value_or(0.0));
  };
  auto json = Json::parse(provenance_json(source, all, count("/epochs")));
  json["trained_at"] = time_of_training(before);
  json["updates"] = count("/updates") + 1;
  std::vector<std::string> inputs = update_input_digests(before);
  if (!digest.empty()) inputs.push_back(digest);
  if (inputs.size() > kMostInputs) inputs.erase(inputs.begin());
  if (!inputs.empty()) json["update_digests"] = inputs;
  return with_event_cursors(with_removals(json.dump(), removals_of(before)), event_cursors_of(before),
                            event_notes_of(before));
}

bool was_updated(const Model& model) {
  const bool has_test_set = json_number(model.config_json, "/data/split/test") ||
                            !json_string_at(model.config_json, "/data/test").value_or("").empty();
  // Version 0.3 did not count updates, but an update cleared the metrics.
  return json_number(model.trained_json, "/updates") || (model.metrics_json == "{}" && has_test_set);
}

std::string provenance_of_change(const std::string& before) {
  auto json = Json::parse(json_object(before, ""));
  json["trained_at"] = time_of_training(before);
  json["at"] = format_utc_time(source_date_epoch().value_or(std::time(nullptr)));
  return json.dump();
}

std::string provenance_of_removal(const std::string& before, RowIndex users, RowIndex items,
                                  std::optional<EntryIndex> entries) {
  auto json = Json::parse(provenance_of_change(before));
  json["users"] = users;
  json["items"] = items;
  if (entries) json["entries"] = *entries;
  return json.dump();
}

std::string removal_key(Side side, std::string_view id) {
  std::string scratch;
  const std::string text = fmt::format("{} {}", side_name(side), feature_token(id, scratch));
  return checksum_text(checksum(std::as_bytes(std::span(text))));
}

Removals removals_of(const std::string& provenance) {
  return Json::parse(json_object(provenance, "")).value("removed", Removals());
}

std::string with_removals(const std::string& provenance, const Removals& removals) {
  auto json = Json::parse(json_object(provenance, ""));
  json["removed"] = removals;
  if (removals.empty()) json.erase("removed");
  return json.dump();
}

std::string time_of_training(const std::string& provenance) {
  return json_string_at(provenance, "/trained_at").value_or(json_string_at(provenance, "/at").value_or(""));
}

data::LogEnd history_end_time(const Model& model) {
  if (const std::optional<double> seconds = json_number(model.trained_json, "/log_end/seconds"))
    return {*seconds, static_cast<std::uint64_t>(json_number(model.trained_json, "/log_end/last_week").value_or(0.0))};
  const SharedTimestamps& seconds = adjustments_of(model).seconds;
  if (!seconds) return {model.reference_time.value_or(data::kUndated)};
  const data::LogEnd end = data::HourlyCounts(*seconds).end();
  drop_file_pages(std::as_bytes(*seconds));
  return end;
}

std::string with_history_end(const std::string& provenance, const data::LogEnd& end, unsigned doubts) {
  if (end.seconds <= data::kUndated) return provenance;
  auto json = Json::parse(json_object(provenance, ""));
  json["log_end"] = {{"seconds", end.seconds}, {"last_week", end.last_week}};
  if (doubts > 0) json["log_end"]["doubts"] = doubts;
  return json.dump();
}

std::vector<std::string> update_input_digests(const std::string& provenance) {
  std::vector<std::string> digests;
  for (const auto& digest : Json::parse(json_object(provenance, "")).value("update_digests", Json())) {
    if (digest.is_string()) digests.push_back(digest.get<std::string>());
  }
  return digests;
}

EventCursorsByStore event_cursors_of(const std::string& provenance) {
  const auto positions = Json::parse(json_object(provenance, "/event_positions"));
  const auto stamps = Json::parse(json_object(provenance, "/event_stamps"));
  EventCursorsByStore mark;
  for (const auto& [store, position] : positions.items()) {
    mark[store].position = position.get<EventPosition>();
    // Use the stored commit time (stamp) only if it belongs to this position. An update by version 0.4 moves the
    // position but not the stamp.
    if (stamps.contains(store) && stamps[store][0] == position)
      mark[store].stamp = stamps[store][1].get<std::int64_t>();
  }
  return mark;
}

std::string provenance_of_model(const std::string& path) {
  return is_model(path) ? json_object(read_manifest(path), "/trained") : "{}";
}

EventCursorsByStore event_cursors_of_model(const std::string& path) try {
  return event_cursors_of(provenance_of_model(path));
} catch (const Error& error) {
  if (error.code() == ErrorCode::kIo) throw;
  return {};
}

std::string with_event_cursors(const std::string& provenance, const EventCursorsByStore& mark,
                               const EventUpdateStats& notes) {
  if (mark.empty()) return provenance;
  auto json = Json::parse(json_object(provenance, ""));
  for (const auto& [store, place] : mark) {
    json["event_positions"][store] = place.position;
    if (place.stamp) json["event_stamps"][store] = {place.position, *place.stamp};
  }
  if (notes.skipped > 0) json["skipped_events"] = notes.skipped;
  if (notes.value_limit) json["event_value_limit"] = *notes.value_limit;
  return json.dump();
}

EventUpdateStats event_notes_of(const std::string& provenance) {
  return {static_cast<std::uint64_t>(json_number(provenance, "/skipped_events").value_or(0.0)),
          json_number(provenance, "/event_value_limit")};
}

}  // namespace concerto
