// A connection to SQLite or PostgreSQL. Their libraries are loaded on demand.
#pragma once

#include <chrono>
#include <cstdint>
#include <memory>
#include <string>
#include <vector>

namespace concerto {

/// After an Error, the connection must be closed, which rolls back its transaction.
class Database {
 public:
  /// An empty string stands for NULL.
  using Row = std::vector<std::string>;
  enum class Intent : std::uint8_t { kRead, kWrite, kCreate };

  virtual ~Database() = default;
  /// Begins a transaction. A reader sees one snapshot, and a commit is durable when it returns.
  virtual void begin(Intent intent) = 0;
  /// Runs one statement, whose parameters are written as $1, $2 and so on.
  virtual std::vector<Row> run(const std::string& sql, const Row& parameters) = 0;
  [[nodiscard]] virtual bool has_table(const std::string& name) = 0;
  /// Returns the time in seconds on the one clock that all clients of the database share.
  [[nodiscard]] virtual double now() {
    return std::chrono::duration<double>(std::chrono::system_clock::now().time_since_epoch()).count();
  }
  /// Removes the copies of deleted rows from the database's log, if that is possible now.
  virtual void forget_deleted() {}
};

[[nodiscard]] std::unique_ptr<Database> open_sqlite(const std::string& path, bool may_create);
[[nodiscard]] std::unique_ptr<Database> open_postgres(const std::string& url);

}  // namespace concerto
