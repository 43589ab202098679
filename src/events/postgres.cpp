// The PostgreSQL connection, based on libpq. Every wait has a timeout, because a hung database does not close its
// connections.
//
// No session state is used, because a pooler such as PgBouncer may give the session to another client after each
// transaction.
#include <array>
#include <cerrno>

#include <libpq-fe.h>
#include <poll.h>

#include "base/system/shared_library.hpp"
#include "events/address.hpp"
#include "events/database.hpp"

namespace concerto {
namespace {

struct PostgresLibrary {
  SharedLibrary library = load_database_library("libpq.so.5", "libpq5");
  CONCERTO_LIBRARY_FUNCTION(PQconninfoParse);
  CONCERTO_LIBRARY_FUNCTION(PQconninfoFree);
  CONCERTO_LIBRARY_FUNCTION(PQconnectdbParams);
  CONCERTO_LIBRARY_FUNCTION(PQstatus);
  CONCERTO_LIBRARY_FUNCTION(PQfinish);
  CONCERTO_LIBRARY_FUNCTION(PQerrorMessage);
  CONCERTO_LIBRARY_FUNCTION(PQsetNoticeProcessor);
  CONCERTO_LIBRARY_FUNCTION(PQsetnonblocking);
  CONCERTO_LIBRARY_FUNCTION(PQsocket);
  CONCERTO_LIBRARY_FUNCTION(PQsendQuery);
  CONCERTO_LIBRARY_FUNCTION(PQsendQueryParams);
  CONCERTO_LIBRARY_FUNCTION(PQsetSingleRowMode);
  CONCERTO_LIBRARY_FUNCTION(PQresultErrorField);
  CONCERTO_LIBRARY_FUNCTION(PQflush);
  CONCERTO_LIBRARY_FUNCTION(PQisBusy);
  CONCERTO_LIBRARY_FUNCTION(PQconsumeInput);
  CONCERTO_LIBRARY_FUNCTION(PQgetResult);
  CONCERTO_LIBRARY_FUNCTION(PQresultStatus);
  CONCERTO_LIBRARY_FUNCTION(PQntuples);
  CONCERTO_LIBRARY_FUNCTION(PQnfields);
  CONCERTO_LIBRARY_FUNCTION(PQgetvalue);
  CONCERTO_LIBRARY_FUNCTION(PQclear);
};

class Postgres final : public Database {
 public:
  explicit Postgres(std::string url) : name_(public_address(url)), schema_(take_schema(url)) {
    require_valid_url(url);
    // The URL is passed as "dbname". Its parameters override the settings that precede it in this list.
    const std::array<const char*, 5> keys{"connect_timeout", "application_name", "dbname", "client_encoding"};
    const std::array<const char*, 5> values{"3", "concerto", url.c_str(), "UTF8"};
    connection_.reset(library_.PQconnectdbParams(keys.data(), values.data(), 1));
    require(library_.PQstatus(connection_.get()) == CONNECTION_OK &&
            library_.PQsetnonblocking(connection_.get(), 1) == 0);
    library_.PQsetNoticeProcessor(
        connection_.get(), [](void*, const char*) {}, nullptr);
    if (run("SELECT 1 WHERE current_setting('server_encoding') IN ('UTF8', 'SQL_ASCII') AND NOT pg_is_in_recovery()",
            {})
            .empty())
      throw Error(ErrorCode::kBadInput, "the database must have the encoding UTF8, and must not be a standby", name_);
  }

  void begin(Intent intent) override {
    // The timeout keeps a Concerto server that hangs in a transaction from blocking the other writers.
    std::string sql = fmt::format("BEGIN ISOLATION LEVEL {}; SET LOCAL idle_in_transaction_session_timeout = 5000",
                                  intent == Intent::kRead ? "REPEATABLE READ" : "READ COMMITTED");
    if (intent != Intent::kRead)
      sql +=
          "; SELECT set_config('synchronous_commit', 'on', true) WHERE current_setting('synchronous_commit') = 'off'";
    run(intent == Intent::kWrite ? sql + "; SELECT 1 FROM concerto_store FOR UPDATE" : sql, {});
    if (intent != Intent::kCreate) return;
    run("SELECT pg_advisory_xact_lock(hashtext('concerto_store'))", {});
    if (schema_ && run("SELECT 1 FROM pg_namespace WHERE nspname = $1", {*schema_}).empty())
      run("CREATE SCHEMA \"" + *schema_ + '"', {});
  }

  void for_each(const std::string& sql, const Row& parameters, const RowVisitor& visit) override {
    PGconn* const connection = connection_.get();
    std::vector<const char*> values;
    for (const std::string& value : parameters) values.push_back(value.empty() ? nullptr : value.c_str());
    const std::string text = qualify_table_names(sql);
    require((values.empty() ? library_.PQsendQuery(connection, text.c_str())
                            : library_.PQsendQueryParams(connection, text.c_str(), static_cast<int>(values.size()),
                                                         nullptr, values.data(), nullptr, nullptr, 0)) == 1);
    library_.PQsetSingleRowMode(connection);
    while (library_.PQflush(connection) == 1) wait_for_socket(POLLIN | POLLOUT);
    for (Row row;;) {
      while (library_.PQisBusy(connection) == 1) wait_for_socket(POLLIN);
      const std::unique_ptr<PGresult, void (*)(PGresult*)> result(library_.PQgetResult(connection), library_.PQclear);
      if (!result) return;
      require_success(result.get());
      for (int k = 0; k < library_.PQntuples(result.get()); ++k) {
        row.resize(library_.PQnfields(result.get()));
        for (int column = 0; column < std::ssize(row); ++column)
          row[column] = library_.PQgetvalue(result.get(), k, column);
        visit(row);
      }
    }
  }

  double now() override {
    return 1e-6 * std::stod(run("SELECT (extract(epoch FROM clock_timestamp()) * 1000000)::bigint", {})[0][0]);
  }

  bool has_table(const std::string& name) override {
    return !run("SELECT 1 WHERE to_regclass($1) IS NOT NULL", {qualify_table_names(' ' + name)}).empty();
  }

 private:
  /// Prefixes the table names in `sql` with the schema. This relies on a space before each table name.
  [[nodiscard]] std::string qualify_table_names(std::string sql) const {
    for (std::size_t at = 0; schema_ && (at = sql.find(" concerto_", at)) != std::string::npos;)
      sql.insert(++at, '"' + *schema_ + "\".");
    return sql;
  }

  void require_success(const PGresult* result) const {
    const ExecStatusType status = library_.PQresultStatus(result);
    if (status == PGRES_COMMAND_OK || status == PGRES_TUPLES_OK || status == PGRES_SINGLE_TUPLE) return;
    const char* const state = library_.PQresultErrorField(result, PG_DIAG_SQLSTATE);
    require(state != nullptr && (std::string_view(state) == "42501" || std::string_view(state) == "3F000"));
    throw Error(
        ErrorCode::kBadInput,
        fmt::format("{0}; run this command once with a role that has CREATE on the schema, which creates or upgrades "
                    "the tables, and then run GRANT USAGE ON SCHEMA {1} TO this_role and GRANT SELECT, INSERT, "
                    "UPDATE, DELETE ON ALL TABLES IN SCHEMA {1} TO this_role",
                    library_.PQresultErrorField(result, PG_DIAG_MESSAGE_PRIMARY), schema_.value_or("public")),
        name_);
  }

  /// Validates the URL first, because libpq would quote a malformed URL in its error, or mistake part of the password
  /// for the host.
  void require_valid_url(const std::string& url) const {
    constexpr std::size_t kLongestName = 63;
    if (schema_ && (schema_->empty() || schema_->size() > kLongestName ||
                    schema_->find_first_not_of("abcdefghijklmnopqrstuvwxyz0123456789_") != std::string::npos))
      throw Error(ErrorCode::kBadInput, "the schema must be 1 to 63 lowercase letters, digits or underscores",
                  "event store");
    PQconninfoOption* const options = library_.PQconninfoParse(url.c_str(), nullptr);
    const std::size_t at = url.rfind('@');
    const bool is_valid =
        options != nullptr && (at == std::string::npos || url.find_first_of("@/?", url.find("//") + 2) == at);
    library_.PQconninfoFree(options);
    if (is_valid) return;
    throw Error(ErrorCode::kBadInput,
                "the URL must be postgresql://USER@HOST:PORT/DATABASE, with special characters percent-encoded, also "
                "in a password",
                "event store");
  }

  void wait_for_socket(short events) {
    constexpr int kResponseTimeoutMs = 10'000;
    pollfd socket{library_.PQsocket(connection_.get()), events, 0};
    if (::poll(&socket, 1, kResponseTimeoutMs) == 0)
      throw Error(ErrorCode::kIo, "the database does not respond", name_);
    require(library_.PQconsumeInput(connection_.get()) == 1);
  }

  void require(bool has_succeeded) const {
    if (has_succeeded) return;
    const std::string message = library_.PQerrorMessage(connection_.get());
    throw Error(ErrorCode::kIo, message.substr(0, message.find('\n')), name_);
  }

  PostgresLibrary library_;
  std::string name_;
  std::optional<std::string> schema_;
  std::unique_ptr<PGconn, void (*)(PGconn*)> connection_{nullptr, library_.PQfinish};
};

}  // namespace

std::unique_ptr<Database> open_postgres(const std::string& url) {
  return std::make_unique<Postgres>(url);
}

}  // namespace concerto
