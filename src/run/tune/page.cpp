// Inserts the trials as JSON into the HTML template, whose script renders the report.
#include "run/tune/page.hpp"

#include <nlohmann/json.hpp>

#include "page/page.hpp"

namespace concerto::tune {
namespace {

using Json = nlohmann::ordered_json;

Json trial_json(const Space& space, const Trial& trial) {
  Json settings = Json::object();
  for (const auto& [name, value] : space.settings(trial.point)) settings[name] = value;
  return {{"epochs", trial.epochs}, {"of_epochs", space.bases[trial.point.solver].solver.epochs},
          {"score", trial.score},   {"seconds", trial.seconds},
          {"settings", settings},   {"steps", space.point_coordinates(trial.point)}};
}

}  // namespace

std::string render_search_page(const Space& space, const Outcome& outcome, const SearchSummary& facts) {
  Json json = {{"title", facts.title},   {"data", facts.data},
               {"metric", facts.metric}, {"higher_is_better", facts.higher_is_better},
               {"result", facts.result}, {"seconds", facts.seconds},
               {"best", outcome.best}};
  json["settings"] = Json::object();
  for (const auto& [name, value] : facts.settings) json["settings"][name] = value;
  json["trials"] = Json::array();
  for (const Trial& trial : outcome.trials) json["trials"].push_back(trial_json(space, trial));
  json["keeps_initial"] = outcome.trials[outcome.best].point == Point{};
  json["initial_score"] = outcome.initial_trial().score;
  return page_with_data(page_skeleton(), json.dump(-1, ' ', true, Json::error_handler_t::replace));
}

}  // namespace concerto::tune
