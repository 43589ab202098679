// Reads the lists of users and items that a command is given, with the model's columns and the input file options.
#pragma once

#include <string>
#include <vector>

#include "concerto/base/log.hpp"
#include "concerto/config/config.hpp"
#include "concerto/model/model.hpp"

#include "data/lists/id_list.hpp"
#include "table/reader.hpp"

namespace concerto {

class IdFiles {
 public:
  /// `layout` holds the input file options of the command line. They may describe either a list of ids or one of the
  /// command's `interaction_files`, in which empty names are ignored. `model` and `log` must outlive the object.
  IdFiles(const Model& model, DataConfig layout, std::vector<std::string> interaction_files, const Log& log);

  /// Reads a file of user or item ids, and logs how it was read. `has_sibling` says that the command has another file
  /// with the same kind of ids.
  [[nodiscard]] IdList read(const std::string& file, Side side, bool has_sibling = false, bool must_be_certain = false);

  /// Returns the interaction files to pass to `file_rules`, which requires that one of them matches the input file
  /// options. Returns none if these options name columns and the id lists read so far had all of them.
  [[nodiscard]] std::vector<std::string> files_to_check() const;

 private:
  const Model& model_;
  DataConfig layout_;
  std::vector<std::string> interaction_files_;
  const Log& log_;
  ColumnNames found_;  // The columns from the options that were found in a list.
};

}  // namespace concerto
