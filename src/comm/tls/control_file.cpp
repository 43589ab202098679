// A control file has seven lines and is locked while its job runs. The ownership and permissions of the private folder
// are checked before each use.
#include "comm/tls/control_file.hpp"

#include <algorithm>
#include <cerrno>
#include <charconv>
#include <cstdlib>
#include <cstring>
#include <exception>
#include <system_error>
#include <tuple>
#include <utility>

#include <fcntl.h>
#include <fmt/format.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "concerto/base/error.hpp"
#include "concerto/base/file.hpp"

#include "base/system/descriptor.hpp"
#include "base/system/machine_name.hpp"
#include "comm/job_environment.hpp"
#include "comm/tls/keys.hpp"
#include "io/lock_file.hpp"

namespace concerto {
namespace {

constexpr std::size_t kMaxContactBytes = 4'096;
constexpr const char* kControlExtension = ".control";

std::vector<std::filesystem::path> control_folders() {
  const char* const chosen = std::getenv(kControlFolderVariable);
  if (chosen != nullptr && *chosen != '\0') return {chosen};
  return {fmt::format("/tmp/concerto-{}", ::geteuid()), fmt::format("/dev/shm/concerto-{}", ::geteuid())};
}

/// Returns true if the folder belongs to this user and no other user can write to it. Another user could have created
/// it first. Read access for others is harmless, because they cannot read the files in it.
bool is_own_folder(const std::filesystem::path& folder) {
  struct stat facts {};
  return ::lstat(folder.c_str(), &facts) == 0 && S_ISDIR(facts.st_mode) && facts.st_uid == ::geteuid() &&
         (facts.st_mode & 022U) == 0;
}

std::optional<FoundJob> try_read_control_file(const std::filesystem::path& file) {
  try {
    return read_control_file(file);
  } catch (const Error&) {
    return std::nullopt;
  }
}

/// Returns the lock to hold between inspecting an explicitly named control file and replacing or removing it. Files in
/// the private folder need no such lock, because their names are never reused.
LockFile lock_control_path(const std::filesystem::path& named) {
  return LockFile(named.string() + ".turn");
}

void require_replaceable_path(const std::filesystem::path& named) {
  // Read the file before checking that it exists, because its job may remove it meanwhile.
  const std::optional<FoundJob> present = try_read_control_file(named);
  struct stat facts {};
  if (::lstat(named.c_str(), &facts) != 0) return;  // The later write reports any problem with the path.
  if (present ? present->is_stale : S_ISREG(facts.st_mode) && facts.st_size == 0) return;
  const std::string what = present ? fmt::format("belongs to job {}, which is running (process {} on {})",
                                                 present->contact.job, present->contact.process, present->contact.host)
                                   : "already exists and is not one of your control files, so it was not overwritten";
  throw Error(ErrorCode::kBadInput, fmt::format("{} {}; specify a different file", named.string(), what),
              "--control-file");
}

/// Removes the file if it is stale and was written on this machine. Locks held on other machines may not be visible
/// here.
void remove_if_stale(const FoundJob& found) {
  if (found.is_stale && found.contact.host == machine_name()) ::unlink(found.file.c_str());
}

}  // namespace

std::string format_job_contact(const JobContact& contact) {
  return fmt::format("job {}\naddress {}\nlocal-address {}\nfingerprint {}\nsecret {}\nhost {}\nprocess {}\n",
                     contact.job, contact.address, contact.local_address, contact.fingerprint, contact.secret,
                     contact.host, contact.process);
}

std::optional<JobContact> parse_job_contact(std::string_view text) {
  JobContact contact;
  std::string process;
  std::string_view rest = text;
  for (std::string* value : {&contact.job, &contact.address, &contact.local_address, &contact.fingerprint,
                             &contact.secret, &contact.host, &process}) {
    const std::size_t space = rest.find(' ');
    const std::size_t end = rest.find('\n');
    if (end == std::string_view::npos || space > end) return std::nullopt;
    *value = rest.substr(space + 1, end - space - 1);
    rest.remove_prefix(end + 1);
  }
  const auto number = std::from_chars(process.data(), process.data() + process.size(), contact.process);
  const bool is_sound = number.ec == std::errc{} && is_job_name(contact.job) &&
                        is_store_address("embedded://" + contact.address) &&
                        is_store_address("embedded://" + contact.local_address) &&
                        tls::is_256_bits(contact.fingerprint) && tls::is_256_bits(contact.secret);
  // Comparing with the reformatted text checks the field names, and that no extra text follows.
  if (!is_sound || format_job_contact(contact) != text) return std::nullopt;
  return contact;
}

ControlFile::ControlFile(const JobContact& contact, const std::filesystem::path& named) {
  if (!named.empty()) {
    const LockFile turn = lock_control_path(named);
    require_replaceable_path(named);
    write(contact, named);
    return;
  }
  for (const std::filesystem::path& folder : control_folders()) {
    ::mkdir(folder.c_str(), 0700);
    if (!is_own_folder(folder)) continue;
    try {
      write(contact, folder / fmt::format("{}.{:.12}{}", contact.job, contact.fingerprint, kControlExtension));
      return;
    } catch (const Error&) {
      continue;  // The folder is full or read-only.
    }
  }
}

void ControlFile::write(const JobContact& contact, const std::filesystem::path& path) {
  const std::string temporary = fmt::format("{}.new-{:.12}", path.string(), contact.fingerprint);
  Descriptor out(::open(temporary.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_NOFOLLOW | O_CLOEXEC, 0600));
  const auto give_up = [&](const char* why) {
    if (out.get() >= 0) ::unlink(temporary.c_str());
    throw Error(ErrorCode::kIo, fmt::format("cannot write {}: {}; specify a different location", path.string(), why),
                "--control-file");
  };
  struct stat facts {};
  if (out.get() < 0 || ::fstat(out.get(), &facts) != 0) give_up(std::strerror(errno));
  if ((facts.st_mode & 077U) != 0) give_up("the file system does not support mode 600");
  const std::string text = format_job_contact(contact);
  const ssize_t written = ::write(out.get(), text.data(), text.size());
  if (written != std::ssize(text)) give_up(std::strerror(written < 0 ? errno : ENOSPC));
  // Lock after writing, because taking the lock makes NFS flush the data. There is no fsync, because the file is
  // useless once this machine has crashed.
  ::flock(out.get(), LOCK_EX | LOCK_NB);
  if (::rename(temporary.c_str(), path.c_str()) != 0) give_up(std::strerror(errno));
  path_ = path;
  lock_ = out.release();
}

ControlFile::~ControlFile() {
  const Descriptor lock(lock_);
  const FileIdentity present = identity_of(path_);
  struct stat own {};
  if (lock_ < 0 || ::fstat(lock_, &own) != 0) return;
  // Remove only this object's own file. It may have been deleted, and another job may now use its name.
  if (present.device == own.st_dev && present.number == own.st_ino) ::unlink(path_.c_str());
}

FoundJob read_control_file(const std::filesystem::path& file) {
  const auto bad = [&file](const std::string& why) { return Error(ErrorCode::kBadInput, why, file.string()); };
  const Descriptor in(::open(file.c_str(), O_RDONLY | O_NONBLOCK | O_CLOEXEC));
  struct stat facts {};
  if (in.get() < 0 || ::fstat(in.get(), &facts) != 0) {
    throw bad(
        fmt::format("{}; the control file exists only while launcher 0 of the job is running", std::strerror(errno)));
  }
  std::string text(kMaxContactBytes, '\0');
  const ssize_t count = S_ISREG(facts.st_mode) ? ::read(in.get(), text.data(), text.size()) : 0;
  text.resize(static_cast<std::size_t>(std::max<ssize_t>(count, 0)));
  std::optional<JobContact> contact = parse_job_contact(text);
  if (!contact) throw bad("not a control file; specify the file written by concerto-launch --control-file");
  if (facts.st_uid != ::geteuid()) throw bad("the control file belongs to another user; run the command as that user");
  if ((facts.st_mode & 077U) != 0) throw bad("the control file is accessible to other users; it must have mode 600");
  const bool is_held = ::flock(in.get(), LOCK_SH | LOCK_NB) != 0 && errno == EWOULDBLOCK;
  return {file, *std::move(contact), !is_held};
}

std::vector<FoundJob> list_control_files() {
  std::vector<FoundJob> all;
  for (const std::filesystem::path& folder : control_folders()) {
    if (!is_own_folder(folder)) continue;
    std::error_code ignored;
    for (const auto& entry : std::filesystem::directory_iterator(folder, ignored)) {
      if (entry.path().extension() != kControlExtension) continue;
      if (auto found = try_read_control_file(entry.path())) all.push_back(*std::move(found));
    }
  }
  std::ranges::sort(all, {}, [](const FoundJob& one) { return std::tie(one.contact.job, one.file); });
  return all;
}

FoundJob find_control_file(const std::string& job, const std::filesystem::path& named) {
  if (!named.empty()) {
    FoundJob found = read_control_file(named);
    if (job.empty() || job == found.contact.job) return found;
    throw Error(ErrorCode::kBadInput, fmt::format("the control file belongs to job {}, not {}", found.contact.job, job),
                named.string());
  }
  std::vector<FoundJob> all = list_control_files();
  std::erase_if(all, [&job](const FoundJob& one) { return one.contact.job != job; });
  if (all.empty()) {
    throw Error(ErrorCode::kBadInput,
                fmt::format("no such job is running for this user on this machine: no control file found in {} (see "
                            "`concerto job list`); pass --control-file, or --rendezvous if the job uses etcd",
                            control_folders().front().string()),
                "job " + job);
  }
  if (std::ranges::all_of(all, &FoundJob::is_stale)) return all.front();
  std::erase_if(all, [](const FoundJob& one) { return one.is_stale; });
  if (all.size() == 1) return all.front();
  throw Error(ErrorCode::kBadInput,
              fmt::format("{} running jobs have this name; select one with --control-file (see `concerto job list`)",
                          all.size()),
              "job " + job);
}

void remove_stale_control_files(const std::filesystem::path& named) noexcept {
  try {
    if (named.empty()) {
      for (const FoundJob& found : list_control_files()) remove_if_stale(found);
    } else if (std::filesystem::is_regular_file(named)) {
      const LockFile turn = lock_control_path(named);
      remove_if_stale(read_control_file(named));
    }
  } catch (const std::exception&) {
    return;  // A leftover stale file does no harm.
  }
}

}  // namespace concerto
