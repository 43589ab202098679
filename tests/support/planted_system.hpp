// A folder that stands for the root of a machine, with as much of /proc and /sys as a test plants in it.
#pragma once

#include <filesystem>
#include <fstream>
#include <random>
#include <string>
#include <system_error>

namespace concerto::test {

class PlantedSystem {
 public:
  /// The texts of /proc/self/cgroup and /proc/self/mountinfo.
  PlantedSystem(const std::string& groups, const std::string& mounts) {
    plant("proc/self/cgroup", groups);
    plant("proc/self/mountinfo", mounts);
  }
  ~PlantedSystem() {
    std::error_code ignored;
    std::filesystem::remove_all(root_, ignored);
  }
  PlantedSystem(const PlantedSystem&) = delete;
  PlantedSystem& operator=(const PlantedSystem&) = delete;

  void plant(const std::string& file, const std::string& text) const {
    std::filesystem::create_directories((root_ / file).parent_path());
    std::filesystem::remove(root_ / file);  // ext4 waits for the disk where a file is cut short and written again
    std::ofstream(root_ / file) << text << '\n';
  }
  [[nodiscard]] const std::filesystem::path& root() const { return root_; }

 private:
  std::filesystem::path root_ =
      std::filesystem::temp_directory_path() / ("concerto-system-" + std::to_string(std::random_device()()));
};

}  // namespace concerto::test
