// The control file, through which `concerto job` reaches a job that uses the built-in store. Reading the file gives
// full control of the job, so only its owner may read it. The first launcher holds a lock on the file, which
// distinguishes it from a stale file that a killed job left behind.
//
// Unless a path is given, the file is in a private folder: CONCERTO_CONTROL_DIR if that is set, or else
// /tmp/concerto-UID with /dev/shm/concerto-UID as a fallback. TMPDIR and XDG_RUNTIME_DIR are unsuitable, because they
// differ between a batch job and a login session.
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
  std::string address;  ///< The "HOST:PORT" of the first launcher.
  /// The address to use on the launcher's own machine, where its host name may not resolve to that machine.
  std::string local_address;
  std::string fingerprint;  ///< The fingerprint of the job's certificate authority.
  std::string secret;       ///< The secret that gives control of the job, as 64 hexadecimal digits.
  std::string host;         ///< The host name of the first launcher's machine.
  std::uint32_t process = 0;
  [[nodiscard]] const std::string& address_from(const std::string& machine) const noexcept {
    return machine == host ? local_address : address;
  }
  friend bool operator==(const JobContact&, const JobContact&) = default;
};

/// Convert a contact to and from text with one line "NAME VALUE" for each field. Parsing returns nullopt for any other
/// text.
[[nodiscard]] std::string format_job_contact(const JobContact& contact);
[[nodiscard]] std::optional<JobContact> parse_job_contact(std::string_view text);

/// Creates a control file atomically, holds its lock, and removes the file on destruction.
class ControlFile {
 public:
  /// Writes the file at `named`. Throws Error{kBadInput} if a file exists there that is neither empty nor a stale
  /// control file, and Error{kIo} if writing fails. If `named` is empty, writes the file in the private folder, or not
  /// at all if there is no usable private folder.
  ControlFile(const JobContact& contact, const std::filesystem::path& named);
  ~ControlFile();
  ControlFile(const ControlFile&) = delete;
  ControlFile& operator=(const ControlFile&) = delete;
  /// Returns the path of the file, or an empty path if none was written.
  [[nodiscard]] const std::filesystem::path& path() const noexcept { return path_; }

 private:
  void write(const JobContact& contact, const std::filesystem::path& path);

  std::filesystem::path path_;
  int lock_ = -1;
};

struct FoundJob {
  std::filesystem::path file;
  JobContact contact;
  bool is_stale = false;  ///< True if no process holds the file's lock, because the job has died or the file is a copy.
};

/// Reads a control file. Throws Error{kBadInput}, naming the file, if it is missing, not private to this user, or not a
/// control file.
[[nodiscard]] FoundJob read_control_file(const std::filesystem::path& file);
/// Returns the control files in the private folder, sorted by job name.
[[nodiscard]] std::vector<FoundJob> list_control_files();
/// Returns the control file at `named`, which must belong to `job` unless `job` is empty. If `named` is empty, looks
/// for the file of `job` in the private folder, and returns a stale file only if there is no live one. Throws
/// Error{kBadInput} if there is no matching file, or more than one live file.
[[nodiscard]] FoundJob find_control_file(const std::string& job, const std::filesystem::path& named);
/// Removes control files that dead launchers on this machine left behind. Checks the file `named`, or the private
/// folder if `named` is empty.
void remove_stale_control_files(const std::filesystem::path& named) noexcept;

}  // namespace concerto
