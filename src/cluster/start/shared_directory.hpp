// A temporary directory that the first of several processes fills, all of them read, and the last one removes. They
// need nothing in common but a file system with locks.
#pragma once

#include <filesystem>
#include <functional>
#include <stop_token>
#include <string>

namespace concerto {

class SharedDirectory {
 public:
  using Fill = std::function<void(const std::filesystem::path&)>;

  /// The directory is `folder`/`family`-`key`. Waits while another process fills it. Unused directories of the same
  /// family, which killed processes have left, are removed. Error{kIo}, Error{kCancelled}, and whatever `fill` throws.
  SharedDirectory(const std::filesystem::path& folder, const std::string& family, const std::string& key,
                  const Fill& fill, const std::stop_token& stop);
  ~SharedDirectory();
  SharedDirectory(const SharedDirectory&) = delete;
  SharedDirectory& operator=(const SharedDirectory&) = delete;

  [[nodiscard]] const std::filesystem::path& path() const noexcept { return path_; }

 private:
  [[nodiscard]] bool try_to_use(const Fill& fill);

  std::filesystem::path path_;
  int lock_ = -1;
};

}  // namespace concerto
