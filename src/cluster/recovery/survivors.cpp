// Implements the lock by which survivors coordinate (see survivors.hpp).
#include "cluster/recovery/survivors.hpp"

#include <cerrno>
#include <thread>
#include <utility>

#include <fcntl.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "concerto/base/error.hpp"
#include "concerto/model/versions.hpp"

#include "io/storage/remote_directory.hpp"

namespace concerto {

SurvivorLock::SurvivorLock(std::filesystem::path file, std::chrono::milliseconds limit) : file_(std::move(file)) {
  const auto end = std::chrono::steady_clock::now() + limit;
  while (!try_lock_file()) {  // Poll, because flock has no timeout and the holder may be frozen.
    if (std::chrono::steady_clock::now() >= end) {
      throw Error(ErrorCode::kIo, "timed out waiting for another worker to finish saving the model", file_.string());
    }
    std::this_thread::sleep_for(std::chrono::milliseconds(20));
  }
}

bool SurvivorLock::try_lock_file() {
  descriptor_.reset(open(file_.c_str(), O_RDWR | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0666));
  if (!descriptor_) throw io_error("create", file_.string());
  const bool is_locked = flock(descriptor_.get(), LOCK_EX | LOCK_NB) == 0 || errno != EWOULDBLOCK;
  // The previous holder may have removed the file since it was opened.
  struct stat held {};
  struct stat named {};
  if (is_locked && fstat(descriptor_.get(), &held) == 0 && stat(file_.c_str(), &named) == 0 &&
      held.st_ino == named.st_ino) {
    return true;
  }
  descriptor_.reset();
  return false;
}

SurvivorLock::~SurvivorLock() {
  unlink(file_.c_str());
}

FileIdentity identity_of_model(const std::filesystem::path& path) try {
  return storage::identity_of_contained_file(model_folder(path), "manifest.json");
} catch (const std::exception&) {
  return {};  // Only rank 0 needs to be able to read the output.
}

}  // namespace concerto
