// Writes a model directory. `save_model` does it for one process. The workers of a job write the large files together
// (file_write_plan.hpp), and one of them commits the result.
#pragma once

#include <filesystem>
#include <vector>

#include "concerto/base/file.hpp"
#include "concerto/model/model.hpp"
#include "concerto/model/versions.hpp"

#include "model/manifest.hpp"

namespace concerto {

/// A model directory on its way: a temporary one beside `target` that takes its place whole, or is removed with this.
/// What a killed process left of one is removed when the next begins.
class StagedModel {
 public:
  /// Error{kBadInput} where `target` may not be replaced (check_model_target).
  explicit StagedModel(const std::filesystem::path& target);
  /// With a tag it is a version on its way, within the directory; as save_model of versions.hpp says.
  explicit StagedModel(ModelTarget target);
  [[nodiscard]] const std::filesystem::path& folder() const noexcept { return directory_.path(); }
  /// Writes the files that are not among those already `written`, which must include the factors and biases. Then
  /// writes the manifest, and puts the directory in place. Nothing but a model's files may be in the folder any more.
  void commit(const Model& model, const std::vector<model::FileRecord>& written);

 private:
  ModelTarget target_;
  StagedDirectory directory_;
};

}  // namespace concerto
