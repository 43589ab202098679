// PostgreSQL through libpq. No call waits without a limit, because a frozen database closes no connection.
#include <algorithm>
#include <array>
#include <cerrno>

#include <libpq-fe.h>
#include <poll.h>

#include "data/event_store/address.hpp"
#include "data/event_store/client_library.hpp"
#include "data/event_store/database.hpp"

namespace concerto {
namespace {

struct PostgresLibrary : ClientLibrary {
  CONCERTO_CLIENT_FUNCTION(PQconninfoParse);
  CONCERTO_CLIENT_FUNCTION(PQconninfoFree);
  CONCERTO_CLIENT_FUNCTION(PQconnectdbParams);
  CONCERTO_CLIENT_FUNCTION(PQstatus);
  CONCERTO_CLIENT_FUNCTION(PQfinish);
  CONCERTO_CLIENT_FUNCTION(PQerrorMessage);
  CONCERTO_CLIENT_FUNCTION(PQsetNoticeProcessor);
  CONCERTO_CLIENT_FUNCTION(PQsetnonblocking);
  CONCERTO_CLIENT_FUNCTION(PQsocket);
  CONCERTO_CLIENT_FUNCTION(PQsendQueryParams);
  CONCERTO_CLIENT_FUNCTION(PQflush);
  CONCERTO_CLIENT_FUNCTION(PQisBusy);
  CONCERTO_CLIENT_FUNCTION(PQconsumeInput);
  CONCERTO_CLIENT_FUNCTION(PQgetResult);
  CONCERTO_CLIENT_FUNCTION(PQresultStatus);
  CONCERTO_CLIENT_FUNCTION(PQntuples);
  CONCERTO_CLIENT_FUNCTION(PQnfields);
  CONCERTO_CLIENT_FUNCTION(PQgetvalue);
  CONCERTO_CLIENT_FUNCTION(PQclear);
};

class Postgres final : public Database {
 public:
  explicit Postgres(const std::string& url) : name_(public_address(url)) {
    require_valid(url);
    // The URL overrides the settings before it.
    const std::array<const char*, 5> keys{"connect_timeout", "application_name", "dbname", "client_encoding"};
    const std::array<const char*, 5> values{"3", "concerto", url.c_str(), "UTF8"};
    connection_.reset(library_.PQconnectdbParams(keys.data(), values.data(), 1));
    require(library_.PQstatus(connection_.get()) == CONNECTION_OK &&
            library_.PQsetnonblocking(connection_.get(), 1) == 0);
    library_.PQsetNoticeProcessor(
        connection_.get(), [](void*, const char*) {}, nullptr);
    // A server that freezes in a transaction must not keep the others from writing.
    run("SET idle_in_transaction_session_timeout = 5000", {});
    run("SELECT set_config('synchronous_commit', 'on', false) WHERE current_setting('synchronous_commit') = 'off'", {});
    if (run("SELECT 1 WHERE current_setting('server_encoding') IN ('UTF8', 'SQL_ASCII') AND NOT pg_is_in_recovery()",
            {})
            .empty())
      throw Error(ErrorCode::kBadInput, "the database must have the encoding UTF8, and must not be a standby", name_);
  }

  void begin(Intent intent) override {
    run(intent == Intent::kRead ? "BEGIN ISOLATION LEVEL REPEATABLE READ" : "BEGIN ISOLATION LEVEL READ COMMITTED", {});
    if (intent == Intent::kCreate) run("SELECT pg_advisory_xact_lock(hashtext('concerto_store'))", {});
  }

  std::vector<Row> run(const std::string& sql, const Row& parameters) override {
    PGconn* const connection = connection_.get();
    std::vector<const char*> values;
    for (const std::string& value : parameters) values.push_back(value.empty() ? nullptr : value.c_str());
    require(library_.PQsendQueryParams(connection, sql.c_str(), static_cast<int>(values.size()), nullptr, values.data(),
                                       nullptr, nullptr, 0) == 1);
    while (library_.PQflush(connection) == 1) await(POLLIN | POLLOUT);
    for (std::vector<Row> rows;;) {
      while (library_.PQisBusy(connection) == 1) await(POLLIN);
      const std::unique_ptr<PGresult, void (*)(PGresult*)> result(library_.PQgetResult(connection), library_.PQclear);
      if (!result) return rows;
      const ExecStatusType status = library_.PQresultStatus(result.get());
      require(status == PGRES_COMMAND_OK || status == PGRES_TUPLES_OK);
      for (int k = 0; k < library_.PQntuples(result.get()); ++k) {
        Row& row = rows.emplace_back();
        for (int column = 0; column < library_.PQnfields(result.get()); ++column)
          row.emplace_back(library_.PQgetvalue(result.get(), k, column));
      }
    }
  }

  double now() override {
    return 1e-6 * std::stod(run("SELECT (extract(epoch FROM clock_timestamp()) * 1000000)::bigint", {})[0][0]);
  }

  bool has_table(const std::string& name) override {
    return !run("SELECT 1 WHERE to_regclass($1) IS NOT NULL", {name}).empty();
  }

 private:
  /// libpq would quote a malformed URL in its error, or take a part of the password for the host.
  void require_valid(const std::string& url) const {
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

  void await(short events) {
    constexpr int kSilenceMs = 10'000;
    pollfd socket{library_.PQsocket(connection_.get()), events, 0};
    if (::poll(&socket, 1, kSilenceMs) == 0) throw Error(ErrorCode::kIo, "the database does not respond", name_);
    require(library_.PQconsumeInput(connection_.get()) == 1);
  }

  void require(bool has_succeeded) const {
    if (has_succeeded) return;
    const std::string message = library_.PQerrorMessage(connection_.get());
    throw Error(ErrorCode::kIo, message.substr(0, message.find('\n')), name_);
  }

  PostgresLibrary library_{{"libpq.so.5", "libpq5"}};
  std::string name_;
  std::unique_ptr<PGconn, void (*)(PGconn*)> connection_{nullptr, library_.PQfinish};
};

}  // namespace

std::unique_ptr<Database> open_postgres(const std::string& url) {
  return std::make_unique<Postgres>(url);
}

}  // namespace concerto
