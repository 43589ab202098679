// Serializes the state and history of a run as JSON.
#include "monitor/job_page.hpp"

#include <algorithm>
#include <optional>

#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "page/page.hpp"

namespace concerto::monitor {
namespace {

using Json = nlohmann::ordered_json;

Json or_null(const std::optional<double>& value) {
  return value ? Json(*value) : Json();
}

Json to_json_object(const NamedValues& values) {
  Json object = Json::object();
  for (const auto& [name, value] : values) object[name] = value;
  return object;
}

Json to_json_object(const EpochPoint& point) {
  return {{"epoch", point.epoch},
          {"loss", or_null(point.loss)},
          {"test", to_json_object(point.test)},
          {"validation", to_json_object(point.validation)}};
}

Json to_json_object(const WorkerState& worker) {
  const WorkerProgress& progress = worker.progress;
  return {{"rank", progress.rank},
          {"host", progress.host},
          {"compute_seconds", progress.compute_seconds},
          {"waiting_seconds", progress.waiting_seconds},
          {"slowdown", or_null(worker.slowdown)},
          {"staleness", progress.staleness},
          {"bytes_sent", progress.bytes_sent},
          {"resident_bytes", progress.resident_bytes},
          {"restarts", worker.restarts}};
}

Json to_json_object(const JobState& state, double now) {
  const RunProgress run = state.run.value_or(RunProgress{});
  Json object = to_json_object(state.evaluated.value_or(EpochPoint{}));
  object["epoch"] = run.epoch;
  object["epochs"] = run.epochs;
  object["interactions_per_second"] = or_null(state.interactions_per_second());
  object["seconds_left"] = or_null(state.seconds_left());
  object["checkpoint_age_seconds"] =
      run.checkpoint_time > 0.0 ? Json(std::max(now - run.checkpoint_time, 0.0)) : Json();
  object["slowest_worker"] = state.slowest ? Json(state.workers[*state.slowest].progress.rank) : Json();
  Json& workers = object["workers"] = Json::array();
  for (const WorkerState& worker : state.workers) workers.push_back(to_json_object(worker));
  return object;
}

std::string dump_page_json(const Json& json) {
  return json.dump(-1, ' ', true, Json::error_handler_t::replace);
}

}  // namespace

std::string state_json(const JobState& state, double now) {
  return dump_page_json(to_json_object(state, now));
}

std::string history_json(const JobHistory& history, double now) {
  const JobState state = history.state();
  Json json{{"job", state.job},
            {"stage", state.stage},
            {"now", now},
            {"interactions", state.run ? state.run->interactions : 0},
            {"consistency_index", or_null(state.consistency)},
            {"progress", to_json_object(state, now)},
            {"levels", history.levels()},
            {"curve", Json::array()},
            {"timelines", Json::array()},
            {"events", Json::array()}};
  for (const auto& [epoch, point] : history.curve())
    json["curve"].emplace_back(to_json_object(point))["is_sampled"] = point.is_sampled;
  for (const auto& [life, timeline] : history.timelines()) {
    Json points = Json::array();
    for (const TimelinePoint& one : timeline) points.push_back({one.time, one.compute_seconds, one.waiting_seconds});
    json["timelines"].push_back({{"rank", life.first}, {"points", std::move(points)}});
  }
  for (const JobEvent& event : history.events())
    json["events"].push_back(
        {{"time", or_null(event.time)}, {"change", to_string(event.change)}, {"description", event.description}});
  return dump_page_json(json);
}

std::string page_html(const JobHistory& history, double now, bool is_live, const std::string& report) {
  return page_with_data(page_skeleton(), fmt::format(R"({{"live":{},"history":{},"report":{}}})", is_live,
                                                     history_json(history, now), report));
}

}  // namespace concerto::monitor
