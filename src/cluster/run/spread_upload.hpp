// The workers upload the large files of a model to an object store themselves, each the parts that it has. Only the
// small files pass through the staged folder of the first worker.
#pragma once

#include <deque>
#include <filesystem>
#include <memory>
#include <string>
#include <vector>

#include "concerto/base/at_rest_key.hpp"

#include "cluster/run/spread_files.hpp"

namespace concerto {

class SpreadUpload {
 public:
  /// Whether a file of this size is worth it.
  [[nodiscard]] static bool takes(const std::filesystem::path& directory, std::uint64_t bytes);

  /// All workers call this together. The first one has staged the rest of the remote `directory` in `staged`, and both
  /// paths count only there. Workers that cannot write to the store send their bytes to those that can.
  SpreadUpload(RankSteps& steps, const std::filesystem::path& staged, const std::filesystem::path& directory);
  /// Removes the uploads unless they have been published. The staged folder must still exist.
  ~SpreadUpload();
  SpreadUpload(const SpreadUpload&) = delete;
  SpreadUpload& operator=(const SpreadUpload&) = delete;

  [[nodiscard]] SpreadFiles& files() noexcept { return *files_; }
  [[nodiscard]] const std::vector<Rank>& writers() const noexcept { return writers_; }
  /// All workers call the next two together. This one begins to upload a file that `files()` has been given last, and
  /// returns what stores its pieces.
  [[nodiscard]] SpreadFiles::Store begin(const std::string& name, std::uint64_t bytes, std::uint64_t piece_bytes,
                                         const SharedKey& key);
  /// Completes the objects after `files().run`.
  void finish();

 private:
  struct Object {
    std::string address;
    std::uint64_t bytes = 0;
    std::string upload{};
    std::vector<std::string> tags{};  ///< of the parts that this worker has sent
  };

  RankSteps* steps_;
  std::filesystem::path staged_;
  std::filesystem::path prefix_;
  std::vector<Rank> writers_;
  std::unique_ptr<SpreadFiles> files_;
  std::deque<Object> objects_;
};

}  // namespace concerto
