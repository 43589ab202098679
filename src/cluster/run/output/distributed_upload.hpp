// Uploads the large files of a model to an object store, with each worker sending the parts that it has. Only the small
// files pass through the first worker's staging folder.
#pragma once

#include <deque>
#include <filesystem>
#include <memory>
#include <string>
#include <vector>

#include "concerto/base/at_rest_key.hpp"

#include "cluster/run/output/distributed_files.hpp"

namespace concerto {

class DistributedUpload {
 public:
  /// Returns whether `directory` is remote and a file of this size is large enough for a joint upload.
  [[nodiscard]] static bool should_upload_jointly(const std::filesystem::path& directory, std::uint64_t bytes);

  /// All workers call this together. The first worker has staged the rest of the remote `directory` in `staged`, and
  /// only its paths are used. Workers that cannot write to the object store send their bytes to those that can.
  DistributedUpload(RankSteps& steps, const std::filesystem::path& staged, const std::filesystem::path& directory);
  /// Removes the uploads unless they have been published. The staging folder must still exist.
  ~DistributedUpload();
  DistributedUpload(const DistributedUpload&) = delete;
  DistributedUpload& operator=(const DistributedUpload&) = delete;

  [[nodiscard]] DistributedFiles& files() noexcept { return *files_; }
  [[nodiscard]] const std::vector<Rank>& writers() const noexcept { return writers_; }
  /// Starts the upload of the file that was last added to `files()`, and returns the callback that stores its pieces.
  /// All workers call this together.
  [[nodiscard]] DistributedFiles::Store begin(const std::string& name, std::uint64_t bytes, std::uint64_t piece_bytes,
                                              const SharedKey& key);
  /// Completes the uploaded objects. All workers call this together, after `files().run()`.
  void finish();

 private:
  struct ObjectUpload {
    std::string address;
    std::uint64_t bytes = 0;
    std::string upload{};
    std::vector<std::string> tags{};  ///< The tags of the parts that this worker has uploaded.
  };

  RankSteps* steps_;
  std::filesystem::path staged_;
  std::filesystem::path prefix_;
  std::vector<Rank> writers_;
  std::unique_ptr<DistributedFiles> files_;
  std::deque<ObjectUpload> objects_;
};

}  // namespace concerto
