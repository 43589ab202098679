// A temporary directory that one of several processes fills, all of them read, and the last one removes. They
// need nothing in common but a file system with locks.
#pragma once

#include <filesystem>
#include <functional>
#include <memory>
#include <stop_token>
#include <string>
#include <utility>

#include "base/system/descriptor.hpp"
#include "base/team.hpp"

namespace concerto {

class SharedDirectory {
 public:
  using Fill = std::function<void(const std::filesystem::path&)>;

  /// Returns a filled directory in `folder` for this key, or null.
  [[nodiscard]] static std::unique_ptr<SharedDirectory> find(const std::filesystem::path& folder,
                                                             const std::string& key);
  /// Fills the directory for `key`, or waits while another process fills it. The processes need not know of each other.
  /// Throws Error{kIo}, Error{kCancelled}, and whatever `fill` throws.
  [[nodiscard]] static std::unique_ptr<SharedDirectory> fill_or_await(const std::filesystem::path& folder,
                                                                      const std::string& key, const Fill& fill,
                                                                      const std::stop_token& stop);
  /// Gives the members that share a file system one new, empty directory. Its name is new too, so a worker that froze
  /// while filling an earlier directory does not block it.
  [[nodiscard]] static std::unique_ptr<SharedDirectory> make_for_team(const std::filesystem::path& folder,
                                                                      const std::string& key, const data::Team& team);

  /// Only stores the path, without locking or creating the directory.
  explicit SharedDirectory(std::filesystem::path path) : path_(std::move(path)) {}
  /// Releases the directory and removes it if it is unused. Also removes unused directories that killed processes have
  /// left.
  ~SharedDirectory();
  SharedDirectory(const SharedDirectory&) = delete;
  SharedDirectory& operator=(const SharedDirectory&) = delete;

  [[nodiscard]] const std::filesystem::path& path() const noexcept { return path_; }
  /// Returns the index of the team member that created the directory.
  [[nodiscard]] std::size_t creator() const noexcept { return creator_; }
  void mark_filled() const;

 private:
  [[nodiscard]] bool try_to_use(const Fill& fill);
  [[nodiscard]] bool try_lock_shared(bool creates);
  [[nodiscard]] bool is_filled() const;

  std::filesystem::path path_;
  Descriptor lock_;
  std::size_t creator_ = 0;
};

}  // namespace concerto
