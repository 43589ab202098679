// The SQLite connection. It uses a write-ahead log, so that `update` and `train` can read while a server writes.
#include <algorithm>
#include <filesystem>
#include <map>
#include <mutex>
#include <utility>

#include <fcntl.h>
#include <sqlite3.h>
#include <sys/stat.h>

#include "base/system/descriptor.hpp"
#include "base/system/shared_library.hpp"
#include "events/database.hpp"
#include "io/storage/readership.hpp"

namespace concerto {
namespace {

struct SqliteLibrary {
  SharedLibrary library = load_database_library("libsqlite3.so.0", "libsqlite3-0");
  CONCERTO_LIBRARY_FUNCTION(sqlite3_open_v2);
  CONCERTO_LIBRARY_FUNCTION(sqlite3_close_v2);
  CONCERTO_LIBRARY_FUNCTION(sqlite3_busy_timeout);
  CONCERTO_LIBRARY_FUNCTION(sqlite3_get_autocommit);
  CONCERTO_LIBRARY_FUNCTION(sqlite3_errmsg);
  CONCERTO_LIBRARY_FUNCTION(sqlite3_errcode);
  CONCERTO_LIBRARY_FUNCTION(sqlite3_prepare_v2);
  CONCERTO_LIBRARY_FUNCTION(sqlite3_bind_text);
  CONCERTO_LIBRARY_FUNCTION(sqlite3_step);
  CONCERTO_LIBRARY_FUNCTION(sqlite3_reset);
  CONCERTO_LIBRARY_FUNCTION(sqlite3_finalize);
  CONCERTO_LIBRARY_FUNCTION(sqlite3_column_count);
  CONCERTO_LIBRARY_FUNCTION(sqlite3_column_text);
};

/// Returns the inode number of a file, or 0 if it does not exist. This avoids stat(), because once a file's times have
/// been queried, Linux updates its inode on the next write, which slows down every commit.
ino_t inode_of(const std::string& path) {
  struct statx status {};
  return ::statx(AT_FDCWD, path.c_str(), 0, STATX_INO, &status) == 0 ? status.stx_ino : 0;
}

/// Detects whether a database file or its write-ahead log was replaced or removed while this process has it open.
/// SQLite would keep writing to the unlinked file, and would apply that file's log to its replacement. Thread-safe.
class FileReplacementDetector {
 public:
  explicit FileReplacementDetector(std::string path) : path_(std::move(path)) {}

  /// Returns the shared instance for `path`. Call this before opening the file, and keep the result while the
  /// connection is open.
  static std::shared_ptr<FileReplacementDetector> for_path(const std::string& path) {
    static std::mutex mutex;
    static std::map<std::string, std::weak_ptr<FileReplacementDetector>> all;
    const std::scoped_lock lock(mutex);
    const std::string canonical = std::filesystem::weakly_canonical(std::filesystem::absolute(path));
    std::shared_ptr<FileReplacementDetector> files = all[canonical].lock();
    if (!files || !files->are_files_unchanged())
      all[canonical] = files = std::make_shared<FileReplacementDetector>(canonical);
    return files;
  }

  /// Returns whether the database and its log still have the inodes that they had when first seen. If only the database
  /// was replaced, removes the stale log.
  bool are_files_unchanged() {
    const std::scoped_lock lock(mutex_);
    const ino_t file = inode_of(path_);
    const ino_t log = inode_of(path_ + "-wal");
    if (file_ == 0) file_ = file;
    if (log_ == 0 && file == file_) log_ = log;
    if (std::error_code ignored; file != file_ && file != 0 && log_ != 0 && log == log_) {
      std::filesystem::remove(path_ + "-shm", ignored);
      std::filesystem::remove(path_ + "-wal", ignored);
    }
    return file == file_ && log == log_;
  }

 private:
  std::mutex mutex_;
  std::string path_;
  ino_t file_ = 0;
  ino_t log_ = 0;
};

class Sqlite final : public Database {
 public:
  Sqlite(const std::string& path, bool may_create) : path_(path), files_(FileReplacementDetector::for_path(path)) {
    if (!may_create && !std::filesystem::exists(path))
      throw Error(ErrorCode::kBadInput, "no such event store; `concerto serve --event-store` creates one", path);
    // SQLite gives its other files the mode of this one. If it cannot be created, SQLite fails too, and reports why.
    if (!std::filesystem::exists(path)) Descriptor(storage::create_file(path, O_EXCL)).reset();
    storage::note_source(Readership(path));
    sqlite3* opened = nullptr;
    // Use an absolute path, so that SQLite gives no special meaning to a name such as ":memory:".
    const int flags = SQLITE_OPEN_READWRITE | SQLITE_OPEN_NOMUTEX | (may_create ? SQLITE_OPEN_CREATE : 0);
    const int status = library_.sqlite3_open_v2(std::filesystem::absolute(path).c_str(), &opened, flags, nullptr);
    connection_.reset(opened);
    require(status == SQLITE_OK);
    library_.sqlite3_busy_timeout(opened, kLockWaitMs);
    run("PRAGMA synchronous = FULL", {});
    run("PRAGMA secure_delete = ON", {});
    if (may_create) enable_write_ahead_log();
  }

  void begin(Intent intent) override {
    if (intent != Intent::kRead) enable_write_ahead_log();
    run(intent == Intent::kRead ? "BEGIN" : "BEGIN IMMEDIATE", {});
  }

  void for_each(const std::string& sql, const Row& parameters, const RowVisitor& visit) override {
    // Once this connection has run a statement, SQLite will not delete the write-ahead log. A changed file must
    // therefore have been replaced or removed from outside.
    if (!statements_.empty() && library_.sqlite3_get_autocommit(connection_.get()) != 0 &&
        !files_->are_files_unchanged())
      throw Error(ErrorCode::kIo, "the file was replaced or removed", path_);
    sqlite3_stmt* const statement = prepare_cached(sql);
    int number = 0;
    for (const std::string& value : parameters)
      require(library_.sqlite3_bind_text(statement, ++number, value.empty() ? nullptr : value.c_str(), -1, nullptr) ==
              SQLITE_OK);
    for (Row row(library_.sqlite3_column_count(statement)); library_.sqlite3_step(statement) == SQLITE_ROW;
         visit(row)) {
      for (int column = 0; column < std::ssize(row); ++column) {
        const unsigned char* const text = library_.sqlite3_column_text(statement, column);
        row[column] = text != nullptr ? reinterpret_cast<const char*>(text) : "";
      }
    }
    require(library_.sqlite3_errcode(connection_.get()) == SQLITE_DONE);
    require(library_.sqlite3_reset(statement) == SQLITE_OK);
  }

  bool has_table(const std::string& name) override {
    return !run("SELECT 1 FROM sqlite_master WHERE name = $1", {name}).empty();
  }

  void purge_deleted_rows() override {
    library_.sqlite3_busy_timeout(connection_.get(), 0);
    run("PRAGMA wal_checkpoint(TRUNCATE)", {});
    library_.sqlite3_busy_timeout(connection_.get(), kLockWaitMs);
  }

 private:
  static constexpr int kLockWaitMs = 5000;

  /// Enables the write-ahead log. A file restored from a dump or from VACUUM INTO uses a rollback journal instead, with
  /// which readers block writers.
  void enable_write_ahead_log() {
    if (!std::exchange(uses_log_, true)) run("PRAGMA journal_mode = WAL", {});
  }

  sqlite3_stmt* prepare_cached(const std::string& sql) {
    std::shared_ptr<sqlite3_stmt>& kept = statements_[sql];
    if (kept) return kept.get();
    std::string numbered = sql;
    std::ranges::replace(numbered, '$', '?');
    // SQLite needs a separate index for a primary key unless its type is spelled INTEGER. That index would make every
    // commit write another page.
    if (const std::size_t key = numbered.find("BIGINT PRIMARY KEY"); key != std::string::npos)
      numbered.replace(key, std::size("BIGINT") - 1, "INTEGER");
    sqlite3_stmt* statement = nullptr;
    require(library_.sqlite3_prepare_v2(connection_.get(), numbered.c_str(), -1, &statement, nullptr) == SQLITE_OK);
    kept.reset(statement, library_.sqlite3_finalize);
    return statement;
  }

  void require(bool has_succeeded) const {
    if (has_succeeded) return;
    const std::string message = library_.sqlite3_errmsg(connection_.get());
    const int code = library_.sqlite3_errcode(connection_.get());
    if (code != SQLITE_NOTADB && code != SQLITE_CANTOPEN) throw Error(ErrorCode::kIo, message, path_);
    throw Error(ErrorCode::kBadInput,
                message + "; an event store is an SQLite file in a writable directory, or a postgresql:// URL", path_);
  }

  SqliteLibrary library_;
  std::string path_;
  bool uses_log_ = false;
  std::unique_ptr<sqlite3, int (*)(sqlite3*)> connection_{nullptr, library_.sqlite3_close_v2};
  std::map<std::string, std::shared_ptr<sqlite3_stmt>> statements_;
  // Declared last so that it is released before the connection closes and the inode numbers can be reused.
  std::shared_ptr<FileReplacementDetector> files_;
};

}  // namespace

std::unique_ptr<Database> open_sqlite(const std::string& path, bool may_create) {
  return std::make_unique<Sqlite>(path, may_create);
}

}  // namespace concerto
