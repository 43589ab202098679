// `concerto add MODEL --item-features FILE`: adds cold items or users to a model.
#include <string>

#include "concerto/base/error.hpp"
#include "concerto/model/versions.hpp"

#include "cli/commands/commands.hpp"
#include "config/paths.hpp"
#include "load/model_files.hpp"
#include "recommend/adjust/cold_share.hpp"
#include "recommend/cold_rows.hpp"
#include "run/derived_model.hpp"

namespace concerto {

void run_add(const AddArguments& arguments, Console& console) {
  require_model(arguments.model, "MODEL");
  std::vector<NamedPath> files{{"--item-features", arguments.item_features},
                               {"--user-features", arguments.user_features}};
  std::erase_if(files, [](const NamedPath& file) { return file.path.empty(); });
  if (files.empty())
    throw Error(ErrorCode::kBadInput, "there is nothing to add; pass --item-features or --user-features", "add");
  for (const NamedPath& file : files) require_data(file.path, file.what);
  const std::string out = arguments.out.empty() ? split_reference(arguments.model).directory.string() : arguments.out;
  if (arguments.tag.empty() && has_versions(out))
    throw Error(ErrorCode::kBadInput, "the directory contains versions; name the new one with --tag", out);
  require_output_parent(out, "--out");
  require_no_overlap({"--out", out}, files);
  const ModelTarget target(out, arguments.tag, true);
  bool is_written = false;
  repeat_while_superseded(arguments.model, console.log, [&] {
    check_model_target(target);
    Model model = open_model(arguments.model, "MODEL", 2, SeenPart::kPairsAndValues);
    if (!model.key) model.key = AtRestKey::held_or_read("");
    const Model before = model;
    add_feature_files(model, arguments.item_features, arguments.user_features, console.log, arguments.encoding);
    is_written = !arguments.skips_if_unchanged ||
                 model.features_of(Side::kItems).cold_rows != before.features_of(Side::kItems).cold_rows;
    if (!is_written) return;
    limit_added_items(model, before);
    save_model(model, target);
  });
  console.begin_summary();
  if (is_written && !console.is_quiet)
    console.out << "the model is written to " << target.reference().string() << std::endl;
}

}  // namespace concerto
