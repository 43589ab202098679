// The file by which `concerto job` reaches a job whose store is embedded. Whoever reads it commands the job, so only
// its user can. The first launcher holds a lock on it, which tells it from one that a killed job has left.
//
// Unless it is named it lies in a private folder: CONCERTO_CONTROL_DIR, else /tmp/concerto-UID, else
// /dev/shm/concerto-UID. TMPDIR and XDG_RUNTIME_DIR would not do: they differ between a batch job and a login.
#pragma once

#include <cstdint>
#include <filesystem>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace concerto {

inline constexpr const char* kControlFolderVariable = "CONCERTO_CONTROL_DIR";

struct JobContact {
  std::string job;
  std::string address;        ///< "HOST:PORT" of the first launcher
  std::string local_address;  ///< the same for its own machine, where a name need not lead there
  std::string fingerprint;    ///< of the job's authority
  std::string secret;         ///< 64 hexadecimal digits
  std::string host;           ///< the name of its machine
  std::uint32_t process = 0;
  [[nodiscard]] const std::string& address_from(const std::string& machine) const noexcept {
    return machine == host ? local_address : address;
  }
  friend bool operator==(const JobContact&, const JobContact&) = default;
};

/// A line "NAME VALUE" for each field, and back; nothing for anything else.
[[nodiscard]] std::string format_job_contact(const JobContact& contact);
[[nodiscard]] std::optional<JobContact> parse_job_contact(std::string_view text);

/// The file is there, whole and locked, for as long as this is.
class ControlFile {
 public:
  /// At `named`, where only an empty or a stale one is replaced: else Error{kBadInput}, or Error{kIo} where it cannot
  /// be written. With an empty path in the private folder, or nowhere if there can be none.
  ControlFile(const JobContact& contact, const std::filesystem::path& named);
  ~ControlFile();
  ControlFile(const ControlFile&) = delete;
  ControlFile& operator=(const ControlFile&) = delete;
  /// Empty: nowhere.
  [[nodiscard]] const std::filesystem::path& path() const noexcept { return path_; }

 private:
  void write(const JobContact& contact, const std::filesystem::path& path);

  std::filesystem::path path_;
  int lock_ = -1;
};

struct FoundJob {
  std::filesystem::path file;
  JobContact contact;
  bool is_stale = false;  ///< nobody holds its lock: the job has died, or this is a copy
};

/// Error{kBadInput} naming the file where it is missing, not private to this user, or no control file.
[[nodiscard]] FoundJob read_control_file(const std::filesystem::path& file);
/// Those in the private folder, by the name of the job.
[[nodiscard]] std::vector<FoundJob> list_control_files();
/// The one that is `named`, which must be of `job` unless that is empty; without a path that of `job` in the private
/// folder, a stale one only where there is no other. Error{kBadInput} where there is none, or more than one.
[[nodiscard]] FoundJob find_control_file(const std::string& job, const std::filesystem::path& named);
/// Removes what launchers of this machine have left when they died: at `named`, or with an empty path in the private
/// folder.
void remove_stale_control_files(const std::filesystem::path& named) noexcept;

}  // namespace concerto
