// Generates the self-contained HTML page that shows a run's progress, and the JSON data for it.
#pragma once

#include <string>
#include <string_view>

#include "monitor/job_history.hpp"

namespace concerto::monitor {

/// Returns the object "progress" of `job status --json`.
[[nodiscard]] std::string state_json(const JobState& state, double now);
/// Returns the current state as JSON, together with the learning curve, the timelines and the membership changes.
[[nodiscard]] std::string history_json(const JobHistory& history, double now);
/// Returns the HTML page. With `is_live`, the page fetches progress.json every second. `report` is the JSON summary of
/// a finished run.
[[nodiscard]] std::string page_html(const JobHistory& history, double now, bool is_live,
                                    const std::string& report = "null");

/// Returns the template page/index.html, which has the slot {{data}}. cmake/embed.cmake generates the definition.
[[nodiscard]] std::string_view page_skeleton();

}  // namespace concerto::monitor
