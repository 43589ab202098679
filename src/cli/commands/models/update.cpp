// `concerto update MODEL DATA --out MODEL`: adds new interactions to a model, or removes users and items.
#include <optional>

#include "concerto/library/recommender.hpp"
#include "concerto/model/versions.hpp"

#include "cli/commands/commands.hpp"
#include "cli/output/lists.hpp"
#include "config/paths.hpp"
#include "machine/engine.hpp"
#include "recommend/histories.hpp"
#include "recommend/items/id_files.hpp"
#include "run/derived_model.hpp"

namespace concerto {
namespace {

/// Returns the ids to remove according to the options. This includes ids without factors, which the model may still
/// store in its seen interactions.
std::vector<std::string> ids_to_remove(const Model& model, Side side, const UpdateArguments& arguments,
                                       const Log& log) {
  const auto& [words, file] = side == Side::kUsers ? arguments.remove_users : arguments.remove_items;
  const IdMap& known = side == Side::kUsers ? model.user_ids : model.item_ids;
  std::vector<std::string> ids;
  for (const RowIndex row : rows_of(words, known, "", "", &ids)) ids.push_back(known.text(row));
  if (file.empty()) return ids;
  const IdList list = IdFiles(model, arguments.files, {arguments.data, arguments.history}, log)
                          .read(file, side, /*has_sibling=*/false, /*must_be_certain=*/true);
  for (const RowIndex row : list.rows) ids.push_back(known.text(row));
  ids.insert(ids.end(), list.unknown.begin(), list.unknown.end());
  return ids;
}

}  // namespace

void run_update(const UpdateArguments& arguments, Console& console) {
  require_model(arguments.model, "MODEL");
  require_update_backend(arguments.compute.backend, "--backend");
  const bool removes = !arguments.remove_users.empty() || !arguments.remove_items.empty();
  const bool learns = !arguments.data.empty() || !arguments.event_store.empty();
  if (!learns && !arguments.history.empty())
    throw Error(ErrorCode::kBadInput, "--history requires DATA or --event-store STORE", "command line");
  if (!learns && !removes)
    throw Error(ErrorCode::kBadInput,
                "DATA is required, unless you pass --event-store STORE, or users or items to remove", "update");
  const std::vector<NamedPath> inputs = {{"DATA", arguments.data},
                                         {"--history", arguments.history},
                                         {"--remove-users-file", arguments.remove_users.file},
                                         {"--remove-items-file", arguments.remove_items.file}};
  for (const NamedPath& input : inputs) {
    if (!input.path.empty()) require_data(input.path, input.what);
  }
  require_output_parent(arguments.out, "--out");
  require_no_overlap({"--out", arguments.out}, inputs);
  const ModelTarget target(arguments.out, arguments.tag, true);
  ComputeConfig compute = arguments.compute;
  compute.backend = "cpu";  // Opening the model must not initialize a GPU. Only the update may.
  const bool replaces_input = arguments.tag.empty() && is_same_path(arguments.model, arguments.out);
  bool is_written = false;
  repeat_while_superseded(arguments.model, console.log, [&] {
    check_model_target(target);
    Recommender model = Recommender::open_lazily(arguments.model, compute);
    if (!arguments.event_store.empty() && !arguments.files.events.empty() &&
        EventWeights(arguments.files.events) != EventWeights(entry_rules(model.model(), std::nullopt).events))
      throw Error(ErrorCode::kBadInput,
                  "stored events get the weights of the model; leave out these weights, or train again with them",
                  "--events");
    const Provenance provenance = model.model().trained;
    if (learns) {
      std::optional<Ratings> history;
      const auto read = [&](const std::string& file) {
        Ratings ratings = model.read(file, arguments.files);
        log_file_layout(file, ratings.read_as(), console.log);
        return ratings;
      };
      if (!arguments.history.empty()) history = read(arguments.history);
      model =
          model.updated(arguments.data.empty() ? Ratings() : read(arguments.data),
                        {history ? &*history : nullptr, console.log, arguments.event_store, arguments.compute.backend});
    }
    const auto ids = [&](Side side) { return ids_to_remove(model.model(), side, arguments, console.log); };
    if (removes) model = model.without({ids(Side::kUsers), ids(Side::kItems), console.log});
    is_written = removes || model.model().trained != provenance || !(replaces_input || arguments.skips_if_unchanged);
    if (is_written) save_model(model.model(), target);
  });
  console.begin_summary();
  if (console.is_quiet) return;
  console.out << (is_written ? "the updated model is written to " + target.reference().string()
                             : "there is nothing to learn, so " + arguments.model + " stays as it is")
              << std::endl;
}

}  // namespace concerto
