// `concerto export MODEL --format F --out PATH`: the factors for other programs.
#include <utility>

#include "concerto/base/error.hpp"
#include "concerto/model/model.hpp"

#include "cli/commands/commands.hpp"
#include "cli/output/list_output.hpp"
#include "config/paths.hpp"
#include "io/storage/storage.hpp"
#include "load/model_files.hpp"
#include "model/adjustments.hpp"
#include "model/index_vectors.hpp"

namespace concerto {
namespace {

ExportFormat export_format(const ExportArguments& arguments) {
  const std::string& name = arguments.format;
  if (name == "parquet" || (name.empty() && is_parquet_name(arguments.out))) return ExportFormat::kParquet;
  if (name.empty())
    throw Error(ErrorCode::kBadInput, "--output-format is required unless --out ends in .parquet (see --help)",
                "command line");
  if (name == "npy") return ExportFormat::kNpy;
  if (name == "safetensors") return ExportFormat::kSafetensors;
  if (name == "text") return ExportFormat::kText;
  throw Error(ErrorCode::kBadInput, "must be npy, safetensors, text or parquet", "--output-format " + name);
}

}  // namespace

void run_export(const ExportArguments& arguments, Console& console) {
  const ExportFormat format = export_format(arguments);
  require_model(arguments.model, "MODEL");
  storage::is_remote(arguments.out) ? require_file_target(arguments.out, "--out")
                                    : require_output_parent(arguments.out, "--out");
  require_no_overlap({"--out", arguments.out}, {{"MODEL", arguments.model}});
  Model model = open_model(arguments.model, "MODEL", arguments.is_for_index ? 2 : 1);
  if (adjustments_of(model).scores_repeats())
    console.log.warn(
        "the exported factors lack the users' own counts, so they rank items differently than the model does; for its "
        "lists, use `concerto recommend`");
  if (arguments.is_for_index) model = with_index_vectors(std::move(model));
  export_model(model, format, arguments.out);
  if (model.key)
    console.log.warn(arguments.out + " is NOT encrypted, although the model is; exported files are always unencrypted");
  console.begin_summary();
  console.out << "exported to " << arguments.out << std::endl;
}

}  // namespace concerto
