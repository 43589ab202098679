// A connection to SQLite or PostgreSQL. Their libraries are loaded on demand.
#pragma once

#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "concerto/base/error.hpp"

#include "base/system/shared_library.hpp"

namespace concerto {

/// A database connection. After an Error, it must be closed, which rolls back its transaction.
class Database {
 public:
  /// An empty string stands for NULL.
  using Row = std::vector<std::string>;
  using RowVisitor = std::function<void(const Row&)>;
  enum class Intent : std::uint8_t { kRead, kWrite, kCreate };
  static constexpr std::size_t kRowsOfStatement = 100;

  virtual ~Database() = default;
  /// Begins a transaction. A reader sees a consistent snapshot, a writer holds the store's lock, and a commit is
  /// durable when it returns.
  virtual void begin(Intent intent) = 0;
  /// Runs one statement, whose parameters are written as $1, $2 and so on.
  virtual void for_each(const std::string& sql, const Row& parameters, const RowVisitor& visit) = 0;
  std::vector<Row> run(const std::string& sql, const Row& parameters) {
    std::vector<Row> rows;
    for_each(sql, parameters, [&rows](const Row& row) { rows.push_back(row); });
    return rows;
  }
  /// Inserts up to `kRowsOfStatement` rows into `table`, with one statement that ends in `clause`.
  void insert(const std::string& table, std::span<const Row> rows, const char* clause = "") {
    std::string sql = "INSERT INTO " + table + " VALUES ";
    Row values;
    for (const Row& row : rows) {
      const char* separator = values.empty() ? "($" : "),($";
      for (const std::string& value : row) {
        values.push_back(value);
        sql.append(std::exchange(separator, ",$")).append(std::to_string(values.size()));
      }
    }
    run(sql + ") " + clause, values);
  }
  [[nodiscard]] virtual bool has_table(const std::string& name) = 0;
  /// Returns the time in seconds on the database's clock, which all its clients share.
  [[nodiscard]] virtual double now() {
    return std::chrono::duration<double>(std::chrono::system_clock::now().time_since_epoch()).count();
  }
  /// Purges deleted rows from the database's write-ahead log, if that is currently possible.
  virtual void purge_deleted_rows() {}
};

[[nodiscard]] std::unique_ptr<Database> open_sqlite(const std::string& path, bool may_create);
[[nodiscard]] std::unique_ptr<Database> open_postgres(const std::string& url);

/// Loads the client library of a database. Throws Error{kUnsupported}, which names the Debian `package`, if it is
/// missing.
[[nodiscard]] inline SharedLibrary load_database_library(const std::string& file, const std::string& package) {
  SharedLibrary library(file);
  if (library.is_loaded()) return library;
  throw Error(ErrorCode::kUnsupported, "cannot load " + file + "; install it (Debian: " + package + ")", "event store");
}

}  // namespace concerto
