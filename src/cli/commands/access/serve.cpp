// `concerto serve MODEL | JOB`: serves recommendations, scores and factors over HTTP. Options that do not depend on the
// model are checked before it is loaded.
#include <algorithm>
#include <array>
#include <atomic>
#include <filesystem>
#include <functional>
#include <optional>
#include <thread>
#include <utility>

#include <fmt/format.h>

#include "concerto/base/error.hpp"
#include "concerto/base/file.hpp"

#include "base/system/processors.hpp"
#include "cli/commands/access/access.hpp"
#include "cli/commands/access/sizes.hpp"
#include "cli/process/signals.hpp"
#include "comm/audit/audit_log.hpp"
#include "comm/trust.hpp"
#include "config/paths.hpp"
#include "http/periodic_task.hpp"
#include "io/storage/storage.hpp"
#include "serve/service.hpp"
#include "serve/sources/job_source.hpp"
#include "serve/sources/model_source.hpp"

namespace concerto {
namespace {

std::uint64_t parse_size(const std::string& text, const std::string& option) {
  if (const std::optional<std::uint64_t> bytes = parse_byte_size(text)) return *bytes;
  throw Error(ErrorCode::kBadInput, "must be a positive size, such as 500MB or 1GiB", option + " " + text);
}

std::chrono::milliseconds parse_wait(const std::string& text, const std::string& option) {
  constexpr double kLongestWait = 86'400.0;
  const bool is_number = !text.empty() && text.find_first_not_of("0123456789.") == std::string::npos;
  const std::chrono::duration<double> seconds(
      std::min(parse_duration(is_number ? text + 's' : text, option), kLongestWait));
  return std::chrono::ceil<std::chrono::milliseconds>(seconds);
}

serve::HttpOptions make_http_options(const ServeArguments& arguments) {
  return {.address = arguments.listen,
          .certificate = arguments.certificate,
          .private_key = arguments.private_key,
          .allows_non_loopback = !arguments.certificate.empty() && !arguments.tokens.empty(),
          .max_body_bytes = parse_size(arguments.max_body, "--max-body"),
          .max_connections = arguments.max_connections,
          .transfer_limit = parse_wait(arguments.time_limit, "--time-limit")};
}

/// Returns whether the source is a running job rather than a model. If a model and a job have the same name, the model
/// is chosen, unless the options specify how to reach a job.
bool is_job_source(const ServeArguments& arguments) {
  if (arguments.job.is_given()) return true;
  if (arguments.source.empty())
    throw Error(ErrorCode::kBadInput, "a MODEL or the name of a JOB is required (see --help)", "command line");
  if (storage::is_remote(arguments.source) || refers_to_model(arguments.source)) return false;
  const auto is_named = [&](const FoundJob& one) { return one.contact.job == arguments.source; };
  // A job that was started a moment ago has no control file yet.
  for (int look = 0; look < 20; ++look, std::this_thread::sleep_for(std::chrono::milliseconds(100))) {
    if (std::ranges::any_of(list_control_files(), is_named)) return true;
    if (std::error_code unknown; std::filesystem::exists(arguments.source, unknown)) return false;
  }
  throw Error(ErrorCode::kBadInput, "no such model or job; `concerto job list` shows your running jobs on this machine",
              arguments.source);
}

/// Connects to the job. With a control file, this process acts as the job's owner and grants itself only the reader
/// role.
std::unique_ptr<JobClient> connect_as_reader(const ServeArguments& arguments) {
  const JobLocation& place = arguments.job;
  if (!place.rendezvous.empty() || !place.access_file.empty())
    return std::make_unique<JobClient>(connect_to_job(place, arguments.source));
  return std::make_unique<JobClient>(
      grant_access(find_control_file(arguments.source, place.control_file), Role::kReader, kAuthorityLife));
}

/// Signals that the server should shut down, and keeps the error of the first such request, if any. Thread-safe.
class ShutdownRequest {
 public:
  void request(std::optional<Error> error) {
    const std::scoped_lock lock(mutex_);
    if (source_.request_stop()) error_ = std::move(error);
  }
  [[nodiscard]] std::stop_token token() const { return source_.get_token(); }
  void throw_if_failed() {
    const std::scoped_lock lock(mutex_);
    if (error_) throw Error(*error_);
  }

 private:
  std::mutex mutex_;
  std::stop_source source_;
  std::optional<Error> error_;
};

std::unique_ptr<serve::Source> open_serving_source(const ServeArguments& arguments, unsigned threads, const Log& log,
                                                   const AuditSink& audit, const serve::LiveEvents* events,
                                                   ShutdownRequest& end) {
  const std::uint64_t cache = arguments.cache.empty() ? 0 : parse_size(arguments.cache, "--cache");
  const std::chrono::milliseconds refresh = parse_wait(arguments.refresh, "--refresh");
  for (const NamedPath& file :
       {NamedPath{"--catalog", arguments.catalog.file}, NamedPath{"--exclude", arguments.exclude},
        NamedPath{"--items-file", arguments.items_file},
        NamedPath{"--exclude-items-file", arguments.exclude_items_file}}) {
    if (!file.path.empty()) require_data(file.path, file.what);
  }
  ListRules rules =
      arguments.catalog.added_to({{arguments.items_file, arguments.exclude_items_file, arguments.min_count},
                                  arguments.exclude,
                                  arguments.files,
                                  threads,
                                  arguments.include_seen});
  rules.overlap = arguments.overlap;
  if (!is_job_source(arguments)) {
    require_model(arguments.source, "MODEL");
    const auto check = [events, &arguments](const serve::View& view) {
      if (events != nullptr) events->store().require_same_store(view.mark, arguments.source);
    };
    return serve::make_model_source({arguments.source, cache, rules, log, audit, check});
  }
  constexpr std::uint64_t kDefaultUserCacheBytes = std::uint64_t{1} << 30U;
  const auto on_end = [&end, &log](std::optional<Error> error) {
    if (!error) log.info("the job has finished training; restart the server with the trained model");
    end.request(std::move(error));
  };
  return serve::make_job_source(
      connect_as_reader(arguments),
      {{cache > 0 ? cache : kDefaultUserCacheBytes, refresh, rules, log}, refresh, arguments.snapshots, on_end});
}

/// Detects changes to the item list files and the catalog. A change is reported once the files are the same in two
/// consecutive polls.
class ItemFileWatcher {
 public:
  explicit ItemFileWatcher(const ServeArguments& arguments)
      : arguments_(arguments), loaded_(file_identities()), last_(loaded_) {}

  [[nodiscard]] bool poll_for_change() {
    const Identities now = file_identities();
    return std::exchange(last_, now) == now && std::exchange(loaded_, now) != now;
  }

 private:
  using Identities = std::array<FileIdentity, 3>;
  [[nodiscard]] Identities file_identities() const {
    return {identity_of(arguments_.items_file), identity_of(arguments_.exclude_items_file),
            identity_of(arguments_.catalog.file)};
  }

  const ServeArguments& arguments_;
  Identities loaded_;
  Identities last_;
};

void start_event_writes(serve::LiveEvents& events, const serve::View& view) {
  const DataConfig& data = view.catalog().model().config->data;
  for (const auto& [key, value] : {std::pair("duplicates", data.duplicates), std::pair("outliers", data.outliers)}) {
    if (value != "error") continue;
    throw Error(
        ErrorCode::kBadInput,
        fmt::format(R"(with data.{} = "error", one event could block all updates; train the model with another value)",
                    key),
        "--event-store");
  }
  events.start(view);
}

std::vector<std::string> parse_allowed_hosts(const std::vector<std::string>& given) {
  std::vector<std::string> names;
  for (const std::string& host : given) {
    if (host.empty() || host.find_first_of("/* ") != std::string::npos)
      throw Error(ErrorCode::kBadInput, "must be a host name, such as shop.example", "--allow-host " + host);
    names.push_back(serve::host_name(host));
  }
  return names;
}

}  // namespace

void run_serve(const ServeArguments& arguments, Console& console) {
  const Log& log = console.log;
  StopSignals signals(console.err, true);
  signals.leaves("requests in progress will be completed");
  signals.cuts_short("stopped before the server was ready");
  const serve::HttpOptions http = make_http_options(arguments);
  const auto drain_delay = arguments.drain_delay.find_first_not_of("0s") == std::string::npos
                               ? std::chrono::milliseconds(0)
                               : parse_wait(arguments.drain_delay, "--drain-delay");
  const std::vector<std::string> hosts = parse_allowed_hosts(arguments.allowed_hosts);
  serve::HttpServer server(http);
  if (!arguments.tokens.empty()) (void)serve::read_tokens(arguments.tokens);
  std::optional<AuditLog> audit_log;
  if (!arguments.audit_log.empty())
    audit_log.emplace(arguments.audit_log, "serve", fmt::format("serving {} at {}", arguments.source, server.url()),
                      log);
  const AuditSink audit = audit_log ? std::bind_front(&AuditLog::add, &*audit_log) : AuditSink();
  std::optional<serve::TokenFile> tokens;
  if (!arguments.tokens.empty()) tokens.emplace(arguments.tokens, log, audit);
  const unsigned threads = arguments.compute.threads > 0 ? arguments.compute.threads : default_threads();
  if ((!arguments.event_store.empty() || arguments.overlap < 1.0) && is_job_source(arguments))
    throw Error(ErrorCode::kBadInput, "--event-store and --overlap need a saved model, not a running job",
                "command line");
  std::optional<serve::LiveEvents> live;
  if (!arguments.event_store.empty()) {
    note_inputs({{"MODEL", arguments.source}});  // A new store is no more readable than the model.
    live.emplace(arguments.event_store, AtRestKey::held_or_read(arguments.at_rest_key),
                 parse_size(arguments.event_cache, "--event-cache"), log);
  }
  ShutdownRequest end;
  serve::PendingSource source;
  std::atomic<bool> is_draining = false;
  const auto service = serve::make_service(source, {threads,
                                                    arguments.max_list_length,
                                                    arguments.rate,
                                                    http.transfer_limit,
                                                    {&server, tokens ? &*tokens : nullptr, hosts},
                                                    log,
                                                    audit,
                                                    &is_draining,
                                                    live ? &*live : nullptr});
  // Start serving now, so that health probes are answered while the model loads. If loading fails, the thread's
  // destructor stops the server.
  std::jthread serving([&](const std::stop_token& stop) {
    try {
      server.run(*service, stop);
    } catch (const std::exception& error) {
      end.request(Error(ErrorCode::kIo, error.what(), "server"));
    }
  });
  ItemFileWatcher lists(arguments);
  std::unique_ptr<serve::Source> loaded =
      open_serving_source(arguments, threads, log, audit, live ? &*live : nullptr, end);
  if (live) start_event_writes(*live, *loaded->try_read({}).value().view);
  source.set(std::move(loaded));
  const std::jthread chores = serve::run_every_second([&] {
    const bool is_asked = signals.take_hangup();
    if (is_asked) log.info("SIGHUP: reloading the certificate, the tokens and the exclusions");
    server.reload_certificate(is_asked, log);
    if (tokens) tokens->reload();
    if (lists.poll_for_change() || is_asked) source.reload_rules();
    if (live) live->track_model(*source.try_read({}).value().view);
    if (audit_log) (void)audit_log->sync();
  });
  const std::stop_callback on_signal(signals.token(), [&end] { end.request(std::nullopt); });
  signals.cuts_short(nullptr);
  print_result(console, "listening", "listening at " + server.url(), {{"url", server.url()}});
  while (serve::sleep_unless_stopped(std::chrono::hours(1), end.token())) {
  }
  is_draining = true;
  if (signals.was_terminated()) std::this_thread::sleep_for(drain_delay);
  serving = {};
  if (audit_log) console.out << fmt::format(R"({{"audit":{}}})", encode_audit_head(audit_log->sync())) << std::endl;
  if (live) live->flush(http.transfer_limit);
  end.throw_if_failed();
}

}  // namespace concerto
