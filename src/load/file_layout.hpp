// Chooses the layout of a text file: its columns, separator, header and encoding. Settings that were given for another
// file of the command, or when the model was trained, apply to every file that they fit.
#pragma once

#include <filesystem>
#include <vector>

#include "concerto/config/config.hpp"
#include "concerto/model/model.hpp"

#include "table/reader.hpp"

namespace concerto {

/// Returns the `[data]` settings to store in a model, given that its training file was parsed as `read_as`. Column
/// numbers are replaced by names if the header has them, because other files may order their columns differently.
[[nodiscard]] DataConfig data_config_to_store(DataConfig data, FileFormat format, const ReadAs& read_as);

/// Returns the columns, separator, header and encoding that were set when `model` was trained.
[[nodiscard]] ReadOptions stored_layout(const Model& model);

/// A list of candidate layouts for text files. A file is read with the first one that fits it. If none fits, its layout
/// is detected automatically.
class FileLayouts {
 public:
  FileLayouts() = default;
  /// Uses the layout in `data` as the only candidate. `is_remembered` means that the layout was stored in a model. In
  /// that case, a file's own header overrides stored column numbers, and UTF-8 overrides the stored encoding.
  explicit FileLayouts(const DataConfig& data, bool is_remembered = false);
  /// Uses the layout `given` on the command line, completed by the one stored in `model`. Throws Error{kBadInput} if a
  /// layout is given that fits none of the text files in `files`. Empty file names are ignored.
  FileLayouts(const DataConfig& given, const Model& model, const std::vector<std::string>& files);

  /// Returns `reading` with the layout that fits the file at `path`.
  [[nodiscard]] ReadOptions options_for(const ReadOptions& reading, const std::filesystem::path& path) const;

 private:
  struct Layout {
    ReadOptions options;
    bool is_remembered = false;  ///< True if the layout comes from a model, and so describes another file.
  };
  std::vector<Layout> layouts_;
};

}  // namespace concerto
