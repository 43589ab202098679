// Passes the reading options of the command line and of the model to the reader of lists.
#include "recommend/items/id_files.hpp"

#include <utility>

#include <fmt/format.h>

#include "load/file_layout.hpp"
#include "load/reading_rules.hpp"

namespace concerto {

IdFiles::IdFiles(const Model& model, DataConfig layout, std::vector<std::string> interaction_files, const Log& log)
    : model_(model), layout_(std::move(layout)), interaction_files_(std::move(interaction_files)), log_(log) {
  std::erase(interaction_files_, "");
  if (layout_.missing.empty()) layout_.missing = model.config->data.missing;
}

IdList IdFiles::read(const std::string& file, Side side, bool has_sibling, bool must_be_certain) {
  const bool is_of_users = side == Side::kUsers;
  const data::ListOptions options{layout_options(layout_), stored_layout(model_),
                                  has_sibling || !interaction_files_.empty(),
                                  is_of_users ? &model_.item_ids : &model_.user_ids, must_be_certain};
  data::ListReadResult result =
      data::read_id_list(file, is_of_users ? model_.user_ids : model_.item_ids, side, options);
  const auto column = is_of_users ? &ColumnNames::user : &ColumnNames::item;
  if (result.has_given_column) found_.*column = options.given.columns.*column;
  const IdList& list = result.list;
  log_.info(is_of_users ? fmt::format("{}: {} users, {}", file, list.match.ids, list.read_as)
                        : fmt::format("{}: {} items, {}", file, list.rows.size(), list.read_as));
  return std::move(result.list);
}

std::vector<std::string> IdFiles::files_to_check() const {
  const bool are_all_found = found_ != ColumnNames{} && found_ == layout_options(layout_).columns;
  return are_all_found ? std::vector<std::string>() : interaction_files_;
}

}  // namespace concerto
