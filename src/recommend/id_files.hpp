// Reads the lists of users and items that a command is given, with the model's columns and the input file options.
#pragma once

#include <string>
#include <vector>

#include "concerto/base/log.hpp"
#include "concerto/config/config.hpp"
#include "concerto/data/id_list.hpp"
#include "concerto/data/reader.hpp"
#include "concerto/model/model.hpp"

namespace concerto {

class IdFiles {
 public:
  /// `layout` holds the input file options of the command line. They may describe either a list or one of the command's
  /// `interaction_files`, in which empty names are ignored. `model` and `log` must outlive the object.
  IdFiles(const Model& model, DataConfig layout, std::vector<std::string> interaction_files, const Log& log);

  /// Reads a list and logs how it was read. `has_sibling` says that the command has another list of the same side.
  [[nodiscard]] IdList read(const std::string& file, Side side, bool has_sibling = false, bool must_be_certain = false);

  /// The files of which one must fit the input file options, for file_rules. There are none if the lists that were read
  /// have all the given columns.
  [[nodiscard]] std::vector<std::string> files_to_check() const;

 private:
  const Model& model_;
  DataConfig layout_;
  std::vector<std::string> interaction_files_;
  const Log& log_;
  ColumnNames found_;  // the given columns that a list had
};

}  // namespace concerto
