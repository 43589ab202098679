// Implements `JobClient` (see job_client.hpp). Given a control file, the client first exchanges its secret for an
// operator's certificate. It reads from the store, and writes one key for each request.
#include "cluster/client/job_client.hpp"

#include <algorithm>
#include <charconv>
#include <chrono>
#include <map>
#include <utility>

#include <fmt/format.h>

#include "concerto/base/error.hpp"

#include "base/system/machine_name.hpp"
#include "cluster/membership/peer_monitor.hpp"
#include "cluster/rendezvous/audit_trail.hpp"
#include "cluster/rendezvous/rendezvous.hpp"
#include "comm/patient_calls.hpp"
#include "comm/roles.hpp"
#include "comm/run_keys.hpp"
#include "comm/tls/join.hpp"
#include "comm/tls/networks.hpp"

namespace concerto {
namespace {

/// Long enough to outlast a leader election in etcd or a busy launcher 0.
constexpr std::chrono::milliseconds kOperatorTimeout{10'000};
/// After this time without events, the client checks whether the job is still alive.
constexpr std::chrono::milliseconds kOperatorPollInterval{1'000};

template <class Call>
auto call_job_store(const std::string& job, const Call& call) {
  auto result = repeat_until(std::chrono::steady_clock::now() + kOperatorTimeout, call);
  if (!result && result.failure().kind == FailureKind::kRefused) {
    throw Error(ErrorCode::kBadInput, "request denied: " + result.failure().message, "job " + job);
  }
  if (!result)
    throw Error(ErrorCode::kIo, "the job has ended or is not responding: " + result.failure().message, "job " + job);
  return std::move(result).value();
}

/// Requests credentials with the control file's secret. An unlocked file is tried too, because it may be a copy.
JoinedCredentials credentials_for_owner(const FoundJob& found, const JoinApplicant& applicant) {
  const JobContact& contact = found.contact;
  const JoinToken token{contact.job, contact.address_from(machine_name()), contact.fingerprint, contact.secret};
  Result<JoinedCredentials> granted = applicant.ask(token, kOperatorTimeout);
  if (granted) return std::move(granted).value();
  const Failure& failure = granted.failure();
  const std::string file = found.file.string();
  if (failure.kind == FailureKind::kRefused) throw Error(ErrorCode::kBadInput, failure.message, file);
  if (failure.kind == FailureKind::kMismatch || (found.is_stale && contact.host == machine_name())) {
    throw Error(ErrorCode::kBadInput,
                fmt::format("stale control file: job {} is no longer running ({}); the file can be removed",
                            contact.job, failure.message),
                file);
  }
  throw Error(ErrorCode::kIo,
              fmt::format("launcher 0 of job {} (process {} on {}) is not responding: {}", contact.job, contact.process,
                          contact.host, failure.message),
              file);
}

}  // namespace

JobAccess grant_access(const FoundJob& found, Role role, std::chrono::seconds life) {
  const JobContact& contact = found.contact;
  return {contact.address, contact.local_address, contact.host,
          credentials_for_owner(found, JoinApplicant(role, life)).launcher};
}

JobClient::JobClient(const FoundJob& found) {
  const JoinedCredentials granted = credentials_for_owner(found, JoinApplicant(JoinPurpose::kOperator));
  connect(granted.launcher, granted.address);
}

JobClient::JobClient(const JobAccess& access) {
  connect(access.credentials, access.host == machine_name() ? access.local_address : access.address);
}

void JobClient::connect(const Credentials& credentials, const std::string& address) {
  job_ = holder_of(credentials).job;
  credentials_ = credentials;
  network_ = make_tls_network(credentials, {.linger = kOperatorPollInterval});
  store_ = make_embedded_store(*network_, address, {job_, Role::kLauncher, 0, 0});
}

JobClient::JobClient(const EtcdConfig& config)
    : job_(config.job), store_(open_etcd_store(config, {"--rendezvous", "--store-credentials"})) {
  if (!call_job_store(job_, [this] { return is_running(); })) {
    throw Error(ErrorCode::kBadInput,
                fmt::format("no such job is running in {}; specify the name that was passed to concerto-launch --job",
                            store_->description()),
                "job " + job_);
  }
}

Result<bool> JobClient::is_running() const {
  for (const char* prefix : {"job/", "launchers/"}) {
    const Result<Store::Listing> listing = store_->list(prefix);
    if (!listing) return listing.failure();
    if (network_) return true;  // The built-in store answered, so its launcher is alive.
    if (std::ranges::any_of(listing.value().entries, [](const StoreEntry& one) { return one.lease != 0; })) return true;
  }
  return false;
}

bool JobClient::may_read_any_key() const {
  if (credentials_) return may(holder_of(*credentials_).role, Privilege::kReadAnyKey);
  const auto answer = store_->get(run_keys::kAuditHead);
  return answer || answer.failure().kind != FailureKind::kRefused;
}

void JobClient::audit(const std::string& kind, const std::string& what) const {
  if (credentials_ || !read_audit_head(*store_)) return;
  const StoreEntry entry = make_audit_entry({job_, Role::kOperator, 0, 0}, draw_join_secret().substr(0, 12),
                                            {kind, "", fmt::format("{}, from {}", what, machine_name())});
  (void)repeat_until(std::chrono::steady_clock::now() + kOperatorTimeout,
                     [&] { return store_->put(entry.key, entry.value); });
}

std::vector<AccessStatus> JobClient::list_access() const {
  std::map<std::string, AccessStatus> all;
  for (const std::string_view prefix : {run_keys::kGranted, run_keys::kReaders, run_keys::kRevoked}) {
    for (const StoreEntry& entry : call_job_store(job_, [&] { return store_->list(prefix); }).entries) {
      const auto identity = parse_name_in_keys(job_, std::string_view(entry.key).substr(prefix.size()));
      if (!identity || identity->role == Role::kRank) continue;
      AccessStatus& status = all.try_emplace(name_in_keys(*identity), AccessStatus{*identity}).first->second;
      if (prefix == run_keys::kRevoked) status.revoked = entry.value;
      if (prefix != run_keys::kGranted) continue;
      const char* const end = entry.value.data() + entry.value.size();
      const char* const rest = std::from_chars(entry.value.data(), end, status.expires_s).ptr;
      if (rest != end) status.place.assign(rest + 1, end);
    }
  }
  std::vector<AccessStatus> listed;
  listed.reserve(all.size());
  for (auto& [name, status] : all) listed.push_back(std::move(status));
  return listed;
}

void JobClient::revoke(const Identity& identity) const {
  const std::string by = credentials_ ? to_string(holder_of(*credentials_)) : "an operator";
  (void)call_job_store(job_, [&] { return store_->compare_and_swap(revocation_key(identity), 0, "by " + by); });
}

std::vector<Roster> JobClient::rosters() const {
  const Store::Listing listing = call_job_store(job_, [this] { return store_->list(run_keys::kRosters); });
  std::vector<Roster> all;
  for (const StoreEntry& entry : listing.entries) {
    std::optional<Roster> roster = parse_roster(entry.value);
    if (!roster)
      throw Error(ErrorCode::kCorrupt, "cannot parse the membership view; use the same version of concerto as the job",
                  entry.key);
    all.push_back(*std::move(roster));
  }
  return all;
}

std::vector<MemberStatus> JobClient::members(const Roster& roster) const {
  const bool may_look = may_read_any_key();  // A reader may see only the list of members.
  std::vector<MemberStatus> all;
  for (const RosterMember& member : roster.members) {
    MemberStatus& status = all.emplace_back(MemberStatus{member});
    if (!may_look) continue;
    if (const auto facts = read_facts(*store_, member.rank, member.incarnation)) {
      status.host = facts->place.host;
      status.process = facts->process;
    }
    const auto entry = call_job_store(job_, [&] { return store_->get(run_keys::heartbeat(member.rank)); });
    const std::optional<Beat> beat = entry ? parse_beat(entry->value) : std::nullopt;
    if (beat && beat->node.incarnation == member.incarnation) status.epoch = beat->node.epoch;
  }
  return all;
}

std::vector<monitor::WorkerProgress> JobClient::progress(const Roster& roster) const {
  std::vector<monitor::WorkerProgress> all;
  if (!may_read_any_key()) return all;
  for (const RosterMember& member : roster.members) {
    const auto entry = call_job_store(job_, [&] { return store_->get(monitor::progress_key(member.rank)); });
    if (auto one = entry ? monitor::parse_progress(entry->value) : std::nullopt) all.push_back(*std::move(one));
  }
  return all;
}

RequestOutcome JobClient::request(const std::string& what, const std::stop_token& stop) const {
  const std::string name = fmt::format("request-{:.12}", draw_join_secret());
  const std::string key = run_keys::request(name);
  audit("request", what);
  const Revision before = call_job_store(job_, [&] { return store_->list(key); }).revision;
  (void)call_job_store(job_, [&] { return store_->compare_and_swap(key, 0, what); });
  std::optional<RequestOutcome> outcome = await_outcome(name, before, stop);
  store_->limit_calls(2 * kOperatorPollInterval);  // The job may have just ended.
  const bool is_withdrawn = store_->erase(key).ok();
  if (outcome) return *std::move(outcome);
  throw Error(
      ErrorCode::kCancelled,
      is_withdrawn
          ? "the request was withdrawn, unless the job had already started on it; check with `concerto job status`"
          : "the job is not responding and may still carry out the request",
      "signal");
}

std::optional<RequestOutcome> JobClient::await_outcome(const std::string& name, Revision after,
                                                       const std::stop_token& stop) const {
  const auto watch = call_job_store(job_, [&] { return store_->watch(run_keys::kAll, after); });
  const std::stop_callback interrupt(stop, [&watch] { watch->interrupt(); });
  RequestTracker tracker(name);
  while (!stop.stop_requested()) {
    std::vector<StoreEvent> events = call_job_store(job_, [&] { return watch->next(kOperatorPollInterval); }).events;
    // The events of a reset may be in any order.
    std::ranges::sort(events, {}, [](const StoreEvent& event) { return event.entry.modified; });
    for (const StoreEvent& event : events) {
      if (event.is_deletion) continue;
      if (auto outcome = tracker.process_entry(event.entry)) return outcome;
    }
    if (events.empty() &&
        !call_job_store(job_, [&] { return stop.stop_requested() ? Result<bool>(true) : is_running(); })) {
      return RequestOutcome{RequestOutcome::Kind::kInterrupted, "the job ended before the request was completed"};
    }
  }
  return std::nullopt;
}

}  // namespace concerto
