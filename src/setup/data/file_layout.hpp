// How the text files of a command are laid out, where that was said for another one of them or when a model was
// trained: settings hold for every file that has those columns.
#pragma once

#include <filesystem>
#include <vector>

#include "concerto/config/config.hpp"
#include "concerto/data/reader.hpp"
#include "concerto/model/model.hpp"

namespace concerto {

/// What a model is to remember of `data`, whose training file was read as `read_as`: names rather than numbers of
/// columns, which other files may have in another order.
[[nodiscard]] DataConfig remembered_reading(DataConfig data, FileFormat format, const ReadAs& read_as);

/// The columns, separator, header and encoding that were set when `model` was trained.
[[nodiscard]] ReadOptions remembered_layout(const Model& model);

/// Layouts that a file may have, the first that fits counts; where none does, the file is read as if nothing was said.
class FileLayouts {
 public:
  FileLayouts() = default;
  /// Those that the file `data` was described by. If they are only remembered, a header outranks column numbers,
  /// and UTF-8 outranks the encoding.
  explicit FileLayouts(const DataConfig& data, bool is_remembered = false);
  /// Those that a command line gives, completed by what `model` remembers. Error{kBadInput} where some are given, and
  /// none of `files` has them; empty names are left out.
  FileLayouts(const DataConfig& given, const Model& model, const std::vector<std::string>& files);

  /// `reading` with the layout of the file at `path`.
  [[nodiscard]] ReadOptions fit(const ReadOptions& reading, const std::filesystem::path& path) const;

 private:
  struct Layout {
    ReadOptions options;
    bool is_remembered = false;  ///< by a model: it was said of another file
  };
  std::vector<Layout> layouts_;
};

}  // namespace concerto
