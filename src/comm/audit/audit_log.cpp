// Writes and verifies audit logs. The writer holds a lock on the log file, which lets other writers and verifiers
// detect it.
#include "comm/audit/audit_log.hpp"

#include <algorithm>
#include <cerrno>
#include <chrono>
#include <exception>
#include <fstream>
#include <mutex>
#include <thread>
#include <utility>

#include <fcntl.h>
#include <fmt/format.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "concerto/base/error.hpp"
#include "concerto/base/file.hpp"

#include "base/system/descriptor.hpp"
#include "comm/audit/records.hpp"

namespace concerto {
namespace {

/// Tries to lock the file without blocking. Always succeeds on a file system that does not support locks.
bool try_lock_log(const Descriptor& file, int kind) {
  return ::flock(file.get(), kind | LOCK_NB) == 0 || errno != EWOULDBLOCK;
}

/// Returns the last record, or nullopt if the file does not end with a complete record.
std::optional<audit::Record> last_record(const InputFile& file) {
  std::string tail(std::min<std::uint64_t>(file.size(), audit::kMaxLineBytes + 1), '\0');
  file.read_at(file.size() - tail.size(), std::as_writable_bytes(std::span(tail)));
  if (!tail.ends_with('\n')) return std::nullopt;
  tail.pop_back();
  return audit::parse_record(std::string_view(tail).substr(tail.rfind('\n') + 1));
}

/// Returns why `record` cannot follow `head`, or an empty string if it can.
std::string describe_chain_break(const AuditHead& head, const audit::Record& record, bool is_closed) {
  if (record.head.records != head.records + 1) {
    return fmt::format("found record {} where record {} was expected; records were removed, inserted or reordered",
                       record.head.records, head.records + 1);
  }
  if (is_closed && record.kind != audit::kOpened)
    return "the record is not preceded by an \"opened\" record of its writer; it was inserted";
  if (!audit::has_valid_signature(record.head)) return "the signature is invalid; the record was modified";
  return record.previous == head.hash
             ? ""
             : "the record does not chain to the previous line; one of the two comes from a different log";
}

}  // namespace

class AuditLog::Impl {
 public:
  Impl(const std::filesystem::path& path, std::string by, const std::string& purpose, Log log, Open open)
      : path_(path.string()),
        by_(std::move(by)),
        log_(std::move(log)),
        file_(
            Descriptor::open(path, O_WRONLY | O_APPEND | O_NONBLOCK | (open == Open::kContinue ? 0 : O_CREAT), 0600)) {
    struct stat facts {};
    if (::fstat(file_.get(), &facts) != 0 || !S_ISREG(facts.st_mode))
      throw Error(ErrorCode::kBadInput, "the audit log must be a regular file", path_);
    take_lock();
    const InputFile present(path);
    size_ = present.size();
    if (size_ > 0 || open == Open::kContinue) {
      const std::optional<audit::Record> last = last_record(present);
      if (!last) {
        throw Error(
            ErrorCode::kBadInput,
            "the file is not an audit log, or its end is corrupt; move the file away or specify a different path",
            path_);
      }
      head_ = last->head;
    }
    write({std::string(audit::kOpened), by_, purpose});
  }

  void add(const AuditEvent& event) noexcept {
    const std::scoped_lock lock(mutex_);
    if (event.kind == "refused" && !admit_refusal()) return;
    try_to_write(event);
  }

  AuditHead sync() {
    std::unique_lock lock(mutex_);
    if (Clock::now() >= second_ends_) log_suppressed_refusals();
    AuditHead head = head_;
    const bool is_news = std::exchange(synced_, head.records) != head.records;
    lock.unlock();
    if (is_news && ::fdatasync(file_.get()) != 0) log_.warn(io_error("fsync", path_).what());
    return head;
  }

  void close() noexcept {
    const std::scoped_lock lock(mutex_);
    log_suppressed_refusals();
    try_to_write({std::string(audit::kClosed), by_, ""});
    ::fdatasync(file_.get());
  }

 private:
  using Clock = std::chrono::steady_clock;

  /// Takes the exclusive lock. Retries, because a verifier holds the lock briefly.
  void take_lock() const {
    constexpr int kAttempts = 20;
    for (int attempt = 0; attempt < kAttempts; ++attempt) {
      if (try_lock_log(file_, LOCK_EX)) return;
      std::this_thread::sleep_for(std::chrono::milliseconds(25));
    }
    throw Error(ErrorCode::kBadInput,
                "another process is writing to this audit log; use a separate file for each job and server", path_);
  }

  void write(const AuditEvent& event) {
    AuditHead next = head_;
    const std::string line = signer_.next_line(event, next);
    errno = ENOSPC;  // A short write sets no errno, but means that the disk is full.
    if (::write(file_.get(), line.data(), line.size()) != std::ssize(line)) {
      const int reason = errno;
      if (::ftruncate(file_.get(), static_cast<off_t>(size_)) == 0) errno = reason;
      throw io_error("write", path_);
    }
    size_ += line.size();
    head_ = std::move(next);
  }

  void try_to_write(const AuditEvent& event) noexcept {
    try {
      if (lost_ > 0) write({"gap", by_, fmt::format("{} records could not be written", lost_)});
      lost_ = 0;
      write(event);
    } catch (const std::exception& error) {
      if (lost_++ == 0) log_.warn(std::string("audit log records are being dropped: ") + error.what());
    }
  }

  bool admit_refusal() {
    if (const Clock::time_point now = Clock::now(); now >= second_ends_) {
      log_suppressed_refusals();
      second_ends_ = now + std::chrono::seconds(1);
      refusals_ = 0;
    }
    if (refusals_++ < kMostRefusalsASecond) return true;
    ++suppressed_refusals_;
    return false;
  }

  void log_suppressed_refusals() {
    if (suppressed_refusals_ == 0) return;
    try_to_write(
        {"refused", by_, fmt::format("{} more within the same second", std::exchange(suppressed_refusals_, 0))});
  }

  std::string path_;
  std::string by_;
  Log log_;
  audit::Signer signer_;
  Descriptor file_;
  std::mutex mutex_;  // Guards the members below.
  AuditHead head_ = audit::empty_log_head();
  std::uint64_t size_ = 0;
  std::uint64_t synced_ = 0;
  std::uint64_t lost_ = 0;
  Clock::time_point second_ends_;
  std::uint64_t refusals_ = 0;  ///< The number of "refused" events in the current second.
  std::uint64_t suppressed_refusals_ = 0;
};

AuditLog::AuditLog(const std::filesystem::path& path, const std::string& by, const std::string& purpose, Log log,
                   Open open)
    : impl_(std::make_unique<Impl>(path, by, purpose, std::move(log), open)) {}

AuditLog::~AuditLog() {
  impl_->close();
}

void AuditLog::add(const AuditEvent& event) noexcept {
  if (event.kind != audit::kOpened && event.kind != audit::kClosed) impl_->add(event);
}

AuditHead AuditLog::sync() {
  return impl_->sync();
}

AuditVerdict verify_audit_log(const std::filesystem::path& path, std::span<const AuditHead> heads) {
  const auto is_being_written = [&] { return !try_lock_log(Descriptor::open(path, O_RDONLY | O_NONBLOCK), LOCK_SH); };
  AuditVerdict verdict{audit::empty_log_head(), 0, {}, is_being_written()};
  const auto damage = [&](const std::string& what) {
    return Error(ErrorCode::kCorrupt, what, fmt::format("{}:{}", path.string(), verdict.head.records + 1));
  };
  std::ifstream in(path, std::ios::binary);
  std::string line(audit::kMaxLineBytes, '\0');
  bool is_closed = true;
  while (in.getline(line.data(), std::ssize(line)) && !in.eof()) {
    auto record = audit::parse_record(std::string_view(line).substr(0, static_cast<std::size_t>(in.gcount()) - 1));
    if (!record) throw damage("the line is not a valid audit record; it was modified");
    const bool is_opening = record->kind == audit::kOpened;
    if (!is_opening) record->head.signer = verdict.head.signer;
    if (const std::string why = describe_chain_break(verdict.head, *record, is_closed); !why.empty()) throw damage(why);
    const auto differs = [&](const AuditHead& one) {
      return one.records == record->head.records && one != record->head;
    };
    if (std::ranges::any_of(heads, differs))
      throw damage("the record does not match the one in the report; the log was rewritten");
    if (is_opening && !is_closed) verdict.unclosed.push_back(verdict.head.records);
    verdict.writers += is_opening ? 1 : 0;
    is_closed = record->kind == audit::kClosed;
    verdict.head = std::move(record->head);
  }
  if (in.bad()) throw io_error("read", path.string());
  verdict.is_being_written = verdict.is_being_written || is_being_written();
  if (!in.eof() || (in.gcount() > 0 && !verdict.is_being_written))
    throw damage("the line is incomplete; it was modified or truncated");
  for (const AuditHead& head : heads) {
    if (head.records <= verdict.head.records) continue;
    throw damage(
        fmt::format("records are missing: the report lists {} records, so the log was truncated", head.records));
  }
  if ((!is_closed || verdict.head.records == 0) && !verdict.is_being_written) {
    throw damage("the log does not end with a \"closed\" record; it was truncated, or its writer was killed");
  }
  return verdict;
}

}  // namespace concerto
