// SQLite with a write-ahead log, so that `update` and `train` can read while a server writes.
#include <algorithm>
#include <filesystem>
#include <map>

#include <sqlite3.h>

#include "data/event_store/client_library.hpp"
#include "data/event_store/database.hpp"

namespace concerto {
namespace {

struct SqliteLibrary : ClientLibrary {
  CONCERTO_CLIENT_FUNCTION(sqlite3_open_v2);
  CONCERTO_CLIENT_FUNCTION(sqlite3_close_v2);
  CONCERTO_CLIENT_FUNCTION(sqlite3_busy_timeout);
  CONCERTO_CLIENT_FUNCTION(sqlite3_errmsg);
  CONCERTO_CLIENT_FUNCTION(sqlite3_errcode);
  CONCERTO_CLIENT_FUNCTION(sqlite3_prepare_v2);
  CONCERTO_CLIENT_FUNCTION(sqlite3_bind_text);
  CONCERTO_CLIENT_FUNCTION(sqlite3_step);
  CONCERTO_CLIENT_FUNCTION(sqlite3_reset);
  CONCERTO_CLIENT_FUNCTION(sqlite3_finalize);
  CONCERTO_CLIENT_FUNCTION(sqlite3_column_count);
  CONCERTO_CLIENT_FUNCTION(sqlite3_column_text);
};

class Sqlite final : public Database {
 public:
  Sqlite(const std::string& path, bool may_create) : path_(path) {
    if (!may_create && !std::filesystem::exists(path))
      throw Error(ErrorCode::kBadInput, "no such event store; `concerto serve --event-store` creates one", path);
    sqlite3* opened = nullptr;
    // An absolute path cannot have a special meaning, as :memory: does.
    const int status = library_.sqlite3_open_v2(std::filesystem::absolute(path).c_str(), &opened,
                                                SQLITE_OPEN_READWRITE | (may_create ? SQLITE_OPEN_CREATE : 0), nullptr);
    connection_.reset(opened);
    require(status == SQLITE_OK);
    library_.sqlite3_busy_timeout(opened, kLockWaitMs);
    run("PRAGMA synchronous = FULL", {});
    run("PRAGMA secure_delete = ON", {});
  }

  void begin(Intent intent) override {
    if (intent == Intent::kCreate) run("PRAGMA journal_mode = WAL", {});
    run(intent == Intent::kRead ? "BEGIN" : "BEGIN IMMEDIATE", {});
  }

  std::vector<Row> run(const std::string& sql, const Row& parameters) override {
    sqlite3_stmt* const statement = prepared(sql);
    int number = 0;
    for (const std::string& value : parameters)
      require(library_.sqlite3_bind_text(statement, ++number, value.empty() ? nullptr : value.c_str(), -1, nullptr) ==
              SQLITE_OK);
    std::vector<Row> rows;
    while (library_.sqlite3_step(statement) == SQLITE_ROW) {
      Row& row = rows.emplace_back();
      for (int column = 0; column < library_.sqlite3_column_count(statement); ++column) {
        const unsigned char* const text = library_.sqlite3_column_text(statement, column);
        row.emplace_back(text != nullptr ? reinterpret_cast<const char*>(text) : "");
      }
    }
    require(library_.sqlite3_errcode(connection_.get()) == SQLITE_DONE);
    require(library_.sqlite3_reset(statement) == SQLITE_OK);
    return rows;
  }

  bool has_table(const std::string& name) override {
    return !run("SELECT 1 FROM sqlite_master WHERE name = $1", {name}).empty();
  }

  void forget_deleted() override {
    library_.sqlite3_busy_timeout(connection_.get(), 0);
    run("PRAGMA wal_checkpoint(TRUNCATE)", {});
    library_.sqlite3_busy_timeout(connection_.get(), kLockWaitMs);
  }

 private:
  static constexpr int kLockWaitMs = 5000;

  sqlite3_stmt* prepared(const std::string& sql) {
    std::shared_ptr<sqlite3_stmt>& kept = statements_[sql];
    if (kept) return kept.get();
    std::string numbered = sql;
    std::ranges::replace(numbered, '$', '?');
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

  SqliteLibrary library_{{"libsqlite3.so.0", "libsqlite3-0"}};
  std::string path_;
  std::unique_ptr<sqlite3, int (*)(sqlite3*)> connection_{nullptr, library_.sqlite3_close_v2};
  std::map<std::string, std::shared_ptr<sqlite3_stmt>> statements_;
};

}  // namespace

std::unique_ptr<Database> open_sqlite(const std::string& path, bool may_create) {
  return std::make_unique<Sqlite>(path, may_create);
}

}  // namespace concerto
