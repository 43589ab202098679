// Validates the options of `train --follow`, and computes the retraining schedule.
#include "cli/commands/follow/plan.hpp"

#include <ctime>

#include "concerto/base/error.hpp"
#include "concerto/model/versions.hpp"

#include "config/paths.hpp"
#include "io/storage/storage.hpp"
#include "load/provenance.hpp"

namespace concerto {
namespace {

void require_for_follow(bool holds, const char* problem, const std::string& where) {
  if (!holds) throw Error(ErrorCode::kBadInput, problem, where);
}

constexpr const char* kRetrainRule = "must be a duration such as 1d, a time such as 03:00, or never";

double parse_follow_duration(const std::string& text, const char* rule, const std::string& option) try {
  return parse_duration(text, option);
} catch (const Error&) {
  throw Error(ErrorCode::kBadInput, rule, option + " " + text);
}

std::optional<double> duration_if_given(const std::string& text, const char* option) {
  return text.empty() ? std::nullopt : std::optional(parse_duration(text, option));
}

/// Parses the value of --follow. It is checked before the other options, because --follow may have consumed the data
/// file's name as its value.
std::optional<double> parse_follow_interval(const std::string& text) {
  if (text == "once") return std::nullopt;
  return parse_follow_duration(text, "must be an interval such as 1m, or once", "--follow");
}

int parse_time_of_day(const std::string& text) {
  std::tm time{};
  const char* const end = ::strptime(text.c_str(), "%H:%M", &time);
  require_for_follow(end != nullptr && *end == '\0', kRetrainRule, "--retrain " + text);
  return 60 * time.tm_hour + time.tm_min;
}

}  // namespace

FollowPlan::FollowPlan(const TrainArguments& arguments)
    : interval(parse_follow_interval(arguments.follow.interval)),
      config(config::load_run_config(arguments.settings, ConfigUse::kAny).config),
      folder(storage::normalize_path(model()).string() + ".follow"),
      kept_versions(arguments.follow.kept_versions),
      kept_events(duration_if_given(arguments.follow.kept_events, "--keep-events")),
      kept_visitors(duration_if_given(arguments.follow.kept_visitors, "--keep-visitors")) {
  const FollowArguments& given = arguments.follow;
  if (given.retrain.find(':') != std::string::npos) {
    retrain_at = parse_time_of_day(given.retrain);
  } else if (given.retrain != "never") {
    retrain_every =
        given.retrain.empty() && !interval
            ? 0.0
            : parse_follow_duration(given.retrain.empty() ? "1d" : given.retrain, kRetrainRule, "--retrain");
  }
  require_for_follow(!model().empty() && split_reference(model()).version.empty(),
                     "pass --out with the model directory to keep fresh, without a version", "--follow");
  require_for_follow(config.output.tag.empty(), "--follow names the versions itself; use --keep-versions instead",
                     "output.tag");
  require_for_follow(config.data.event_position == 0, "--follow learns all events; remove this setting",
                     "data.event_position");
  require_for_follow(!arguments.resume, "--follow resumes an interrupted run by itself; remove this option",
                     "--resume");
  require_for_follow(config.model.warm_start.empty() || !is_same_path(config.model.warm_start, model()),
                     "the model has seen the test set, and is updated during a run; remove this setting for --follow",
                     "model.warm_start");
  require_for_follow(!config.data.event_store.empty() || (!kept_events && !kept_visitors),
                     "required for --keep-events and --keep-visitors", "--event-store");
  require_for_follow(!kept_events || !kept_visitors || *kept_events >= *kept_visitors,
                     "must be at least --keep-visitors, because the events show which visitors are active",
                     "--keep-events " + given.kept_events);
  if (!config.data.event_store.empty() && config.data.event_archive.empty() && storage::is_folder(folder + "/events"))
    config.data.event_archive = folder + "/events";
}

Archive FollowPlan::join_store(EventStore& store) const {
  store.require_same_store(event_cursors_of_model(model()), model());
  if (is_model(model())) store.set_note("reader", recorded_path(model()), "1");
  const std::string& given = config.data.event_archive;
  if (Archive(store, "").directory.empty() && (kept_events || !given.empty()))
    Archive(store, given.empty() ? folder + "/events" : given).record();
  return {store, given};
}

double FollowPlan::next_retraining_time(double last) const {
  if (retrain_every) return last + *retrain_every;
  const auto time = static_cast<std::time_t>(last);
  for (int days = 0;; ++days) {
    std::tm day{};
    ::localtime_r(&time, &day);
    day.tm_mday += days;
    day.tm_hour = retrain_at.value() / 60;
    day.tm_min = retrain_at.value() % 60;
    day.tm_sec = 0;
    day.tm_isdst = -1;
    if (const std::time_t next = std::mktime(&day); next > time) return static_cast<double>(next);
  }
}

}  // namespace concerto
