// Opens the model and reads the input files for the commands that compute top-N lists.
#include "cli/commands/lists/list_session.hpp"

#include "concerto/base/error.hpp"

#include "load/model_files.hpp"
#include "recommend/cold_rows.hpp"

namespace concerto {
namespace {

Model open_for_lists(const std::string& path, const ListRules& rules) {
  return rules.has_histories ? open_for_fold_in(path, rules.seen_part())
                             : open_model(path, "MODEL", 2, rules.seen_part());
}

}  // namespace

std::vector<NamedPath> checked_inputs(const ItemListArguments& arguments, const NamedPath& another) {
  if (arguments.fallback != "none" && arguments.fallback != "popular")
    throw Error(ErrorCode::kBadInput, "must be popular or none", "--fallback " + arguments.fallback);
  if (!arguments.recent.empty()) require_data(arguments.recent, "--recent");
  if (!arguments.exclude.empty()) require_data(arguments.exclude, "--exclude");
  if (!arguments.history.empty()) require_data(arguments.history, "--history");
  return arguments.with_files(
      {{"MODEL", arguments.model}, another, {"--history", arguments.history}, {"--exclude", arguments.exclude}});
}

ListSession::ListSession(const ItemListArguments& arguments, bool include_seen, const Log& log)
    : rules(arguments.catalog.added_to({arguments.choice, arguments.exclude, arguments.files, arguments.compute.threads,
                                        include_seen, arguments.is_strict, !arguments.history.empty()})),
      recommender(Recommender::State::for_queries(open_for_lists(arguments.model, rules), arguments.compute, log, {})),
      files(catalog.model(), arguments.files, {arguments.exclude, arguments.history, arguments.recent}, log),
      options{.count = arguments.top,
              .popular_fallback = arguments.fallback == "popular",
              .log = log,
              .overlap = arguments.overlap,
              .offset = arguments.offset},
      arguments_(arguments) {
  if (options.popular_fallback && arguments.exclude.empty()) require_item_counts(catalog.model(), "--fallback popular");
}

void ListSession::read_files() {
  state.apply_rules(rules, files);
  const auto reading = [&](std::optional<double> min_value) {
    return file_rules(catalog.model(), arguments_.files, files.files_to_check(), min_value, options.log);
  };
  if (!arguments_.history.empty()) {
    const Ratings histories = Recommender::State::ratings_in_file(arguments_.history, reading(arguments_.min_value));
    histories_ = state.fold_in_histories(histories, false, options.log);
    question.inputs.histories = &histories_;
  }
  if (arguments_.recent.empty()) return;
  state.blend_in(read_recent(arguments_.recent, reading(std::nullopt), state.engine.pool()), arguments_.recent,
                 options.log, question);
}

void ListSession::visit_lists(Side side, ListSubjects subjects, const VisitLists& visit) {
  state.visit_batches(side, subjects, options, question, visit);
}

}  // namespace concerto
