// Implements the file locks and manifest marks by which survivors coordinate (see survivors.hpp).
#include "cluster/recovery/survivors.hpp"

#include <algorithm>
#include <cerrno>
#include <span>
#include <thread>
#include <utility>

#include <fcntl.h>
#include <nlohmann/json.hpp>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "concerto/base/checksum.hpp"
#include "concerto/base/error.hpp"
#include "concerto/model/versions.hpp"

#include "base/storage/remote_directory.hpp"
#include "setup/json_text.hpp"

namespace concerto {
namespace {

FileIdentity identity_of_manifest(const std::filesystem::path& model) {
  return storage::identity_of_contained_file(model_folder(model), "manifest.json");
}

/// Runs an fcntl lock command on one byte. Returns the resulting lock type, or F_UNLCK if the call fails.
int lock_byte(int descriptor, int command, short kind, std::int64_t byte) {
  struct flock range {};
  range.l_type = kind;
  range.l_whence = SEEK_SET;
  range.l_start = byte;
  range.l_len = 1;
  return fcntl(descriptor, command, &range) == 0 ? range.l_type : F_UNLCK;
}

}  // namespace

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

RunPresence::RunPresence(const std::filesystem::path& folder, const std::string& mark)
    : descriptor_(open(folder.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC)),
      byte_(static_cast<std::int64_t>(checksum(std::as_bytes(std::span(mark))) >> 2U)) {
  lock_byte(descriptor_.get(), F_OFD_SETLK, F_RDLCK, byte_);
}

void RunPresence::withdraw() const {
  lock_byte(descriptor_.get(), F_OFD_SETLK, F_UNLCK, byte_);
}

bool RunPresence::await_absence(std::chrono::milliseconds limit) const {
  const auto end = std::chrono::steady_clock::now() + limit;
  while (lock_byte(descriptor_.get(), F_OFD_GETLK, F_WRLCK, byte_) != F_UNLCK) {
    if (std::chrono::steady_clock::now() >= end) return false;
    std::this_thread::sleep_for(std::chrono::milliseconds(20));
  }
  return true;
}

void mark_as_salvaged(Model& model, const std::string& mark) {
  auto trained = nlohmann::ordered_json::parse(model.trained_json);
  trained["failed_run"] = mark;
  model.trained_json = trained.dump();
}

ModelLocations::ModelLocations(std::vector<std::filesystem::path> places) : places_(std::move(places)) {
  try {
    for (const std::filesystem::path& model : models()) before_.push_back(identity_of_manifest(model));
  } catch (const std::exception&) {
    return;  // Only rank 0 needs to be able to read these locations.
  }
}

std::vector<std::filesystem::path> ModelLocations::models() const {
  std::vector<std::filesystem::path> found;
  for (const std::filesystem::path& place : places_) {
    for (const std::string& name : version_names(place)) found.push_back(ModelTarget(place, name, false).reference());
    if (!has_versions(place) && is_model(place)) found.push_back(place);
  }
  return found;
}

std::optional<std::filesystem::path> ModelLocations::find_new_model(const std::string& mark) const {
  for (const std::filesystem::path& model : models()) {
    if (std::ranges::find(before_, identity_of_manifest(model)) != before_.end()) continue;
    if (json_string_at(read_manifest(model), "/trained/failed_run").value_or("") == mark) return model;
  }
  return std::nullopt;
}

}  // namespace concerto
