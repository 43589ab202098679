// `concerto explain MODEL --user A --item B`: shows how much each of a user's interactions contributes to an item's
// score.
#include <algorithm>
#include <span>
#include <utility>
#include <vector>

#include <fmt/format.h>

#include "concerto/base/error.hpp"
#include "concerto/model/model.hpp"

#include "api/recommender_state.hpp"
#include "base/json_text.hpp"
#include "cli/commands/commands.hpp"
#include "cli/output/list_output.hpp"
#include "cli/output/lists.hpp"
#include "config/paths.hpp"
#include "io/storage/pipes.hpp"
#include "io/storage/storage.hpp"
#include "load/entry_files.hpp"
#include "load/model_files.hpp"
#include "machine/memory.hpp"
#include "model/adjustments.hpp"
#include "model/losses.hpp"
#include "recommend/explained_score.hpp"
#include "recommend/histories.hpp"
#include "recommend/list_caps.hpp"

namespace concerto {
namespace {

/// Returns the file with the user's interactions: `given` if it is not empty, and otherwise the model's training data.
std::string find_history_file(const Model& model, const std::string& given) {
  if (!given.empty()) {
    require_data(given, "--history");
    return given;
  }
  std::string trained_on = model.config->data.train;
  if (trained_on.empty() || storage::is_pipe(trained_on) || trained_on.starts_with("/dev/std")) {
    throw Error(ErrorCode::kBadInput,
                "the model does not name its training data; pass a file with the user's interactions", "--history");
  }
  if (storage::is_present(trained_on) || (is_glob(trained_on) && why_no_parts(trained_on).empty())) return trained_on;
  throw Error(
      ErrorCode::kBadInput,
      fmt::format("the training data of the model, {}, no longer exists; pass a file with the user's interactions",
                  trained_on),
      "--history");
}

Recommender::State::UserExplanation explain_for_user(Recommender::State& state, const ExplainArguments& arguments,
                                                     RowIndex item, const Log& log) {
  const Model& model = state.model();
  if (model.seen) {
    (void)rows_of({arguments.user}, model.user_ids, "--user", "pass their interactions as --history");
    return state.explain(arguments.user, item, nullptr).value();
  }
  const std::string file = find_history_file(model, arguments.history);
  const Ratings history =
      Recommender::State::ratings_in_file(file, file_rules(model, arguments.files, {file}, std::nullopt, log));
  if (auto explained = state.explain(arguments.user, item, &history)) return *std::move(explained);
  throw Error(
      ErrorCode::kBadInput,
      fmt::format("{} has no interactions of user {}; pass a file that has some as --history", file, arguments.user),
      "--user");
}

const char* contribution_column_name(const Model& model) {
  return loss_of(model.objective).explanations_add_up ? "adds" : "cosine";
}

void write_entries(ListOutput& out, const ExplainArguments& arguments, const Catalog& catalog,
                   const ExplainedScore& explained, std::span<const ExplainedScore::Entry> shown,
                   const std::string& more_members) {
  const Model& model = catalog.model();
  const bool is_json = out.format() == ListFormat::kJson;
  std::string text;
  for (const ExplainedScore::Entry& entry : shown) {
    const std::string item = model.item_ids.text(entry.item);
    const std::string title(catalog.title(entry.item));
    if (is_json) {
      text += fmt::format(R"({}{{"item": {}, "{}": {:.6g}}})", text.empty() ? "" : ", ",
                          json_quote(item) + (catalog.table() ? R"(, "title": )" + json_quote(title) : ""),
                          contribution_column_name(model), entry.contribution);
    } else {
      catalog.table() ? out.write_row({item, title}, entry.contribution) : out.write_row({item}, entry.contribution);
    }
  }
  if (is_json) {
    out.stream() << fmt::format(
        "{{\"user\": {}, \"item\": {}, \"score\": {:.6g}, \"base\": {:.6g}, \"entries\": [{}]{}}}\n",
        json_quote(arguments.user), json_quote(arguments.item), explained.score, explained.base, text, more_members);
  }
  out.finish();
}

}  // namespace

void run_explain(const ExplainArguments& arguments, Console& console) {
  const SeenPart seen = arguments.history.empty() ? SeenPart::kPairsAndValues : SeenPart::kNone;
  ComputeConfig compute = arguments.compute;
  if (compute.backend == "auto") compute.backend = "cpu";  // One user is not worth starting a GPU.
  const Recommender recommender =
      Recommender::State::for_queries(open_model(arguments.model, "MODEL", 1, seen), compute, console.log, {});
  Recommender::State& state = recommender.state();
  const Model& model = recommender.model();
  IdFiles files(model, arguments.files, {}, console.log);
  state.apply_rules(arguments.catalog.added_to({.layout = arguments.files, .include_seen = true}), files);
  const Catalog& catalog = state.catalog.value();
  ListOutput out(arguments.list, with_title_column({"item", contribution_column_name(model)}, arguments.catalog.file),
                 {{"--catalog", arguments.catalog.file}, {"MODEL", arguments.model}, {"--history", arguments.history}},
                 console);
  out.use_id_types(model, {Side::kItems});
  const RowIndex item =
      rows_of({arguments.item}, model.item_ids, "--item", "such an item has no score to explain").front();
  require_memory(std::uint64_t{model.items.rank()} * model.items.rank() * sizeof(double), {},
                 fmt::format("explaining at rank {}", model.items.rank()), "");
  const auto explained = explain_for_user(state, arguments, item, console.log);
  const std::size_t count = explained.entries.size();
  std::vector<ExplainedScore::Entry> shown;
  CapCounter caps(catalog, {});
  for (const ExplainedScore::Entry& entry : explained.entries) {
    if (shown.size() < arguments.top && catalog.is_listed()[entry.item] != 0 && caps.try_add(entry.item))
      shown.push_back(entry);
  }
  std::string own_members;
  if (catalog.repeat_count_rule()) {
    const float days = explained.own_count;
    const double adds = adjustments_of(model).repeats.weight * days;
    own_members = fmt::format(R"(, "own_count": {:.6g}, "own_count_adds": {:.6g})", days, adds);
    console.log.info(
        fmt::format("in a list, the user's own count of {:.2f} adds {:.2f}; the score below only decides the item's "
                    "place in the ranking of the factors, which adds at most 1",
                    days, adds));
  }
  write_entries(out, arguments, catalog, explained, shown, own_members);
  if (const LossInfo& loss = loss_of(model.objective); !loss.explanations_add_up) {
    return console.log.info(
        fmt::format("score {:.6g}; these are the {} of the user's {} items that are most similar to the item; with the "
                    "{} loss, their cosines do not add up to the score",
                    explained.score, shown.size(), count, loss.name));
  }
  double of_shown = 0.0;
  for (const ExplainedScore::Entry& entry : shown) of_shown += entry.contribution;
  console.log.info(fmt::format(
      "score {:.6g}: {}{:.6g} from these {} of {} interactions, {:.6g} from the others", explained.score,
      model.objective.is_implicit() ? std::string() : fmt::format("{:.6g} independent of the user, ", explained.base),
      of_shown, shown.size(), count, explained.score - explained.base - of_shown));
}

}  // namespace concerto
