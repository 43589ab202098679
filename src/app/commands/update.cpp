// `concerto update MODEL DATA --out MODEL`: adds new interactions to a model.
#include <optional>

#include "concerto/library/recommender.hpp"
#include "concerto/model/versions.hpp"

#include "app/commands/commands.hpp"
#include "setup/paths.hpp"

namespace concerto {

void run_update(const UpdateArguments& arguments, Console& console) {
  require_model(arguments.model, "MODEL");
  require_data(arguments.data, "DATA");
  if (!arguments.history.empty()) require_data(arguments.history, "--history");
  require_output_parent(arguments.out, "--out");
  require_apart({"--out", arguments.out}, {{"DATA", arguments.data}, {"--history", arguments.history}});
  ModelTarget target(arguments.out, arguments.tag, true);
  target.keeps_seen = true;
  check_model_target(target);
  ComputeConfig compute = arguments.compute;
  compute.backend = "cpu";
  const Recommender model = Recommender::open(arguments.model, compute);
  std::optional<Ratings> history;
  if (!arguments.history.empty()) history = model.read(arguments.history, arguments.files);
  const Recommender updated =
      model.updated(model.read(arguments.data, arguments.files), {history ? &*history : nullptr, console.log});
  save_model(updated.model(), target);
  console.begin_summary();
  if (!console.is_quiet) console.out << "the updated model is written to " << target.reference().string() << std::endl;
}

}  // namespace concerto
