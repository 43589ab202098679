// Reaching the job's store.
#include "cluster/rendezvous/job_store.hpp"

#include <charconv>
#include <chrono>
#include <cstdlib>
#include <utility>

#include <fmt/format.h>
#include <unistd.h>

#include "concerto/base/error.hpp"

#include "comm/job_policy.hpp"
#include "comm/patient_calls.hpp"
#include "comm/stores.hpp"
#include "comm/tls/networks.hpp"
#include "comm/trust.hpp"

namespace concerto {

std::optional<JobEnvironment> job_of_this_process() {
  EnvironmentVariables variables;
  for (char** variable = environ; *variable != nullptr; ++variable) {
    const std::string_view text = *variable;
    const std::size_t equals = text.find('=');
    if (equals != std::string_view::npos) variables.emplace(text.substr(0, equals), text.substr(equals + 1));
  }
  return parse_job_environment(variables);
}

namespace {

constexpr std::string_view kEmbedded = "embedded://";
constexpr const char* kStoreVariable = "CONCERTO_STORE";

[[noreturn]] void refuse(const std::string& what, const char* where) {
  throw Error(ErrorCode::kBadInput, what, where);
}

/// One store a job: what launchers know of their ranks and what ranks know of each other belongs together.
std::string store_of(const JobEnvironment& job, const ClusterConfig& cluster) {
  const bool is_configured = cluster.store != "embedded";
  if (job.store.empty() && !is_configured) {
    refuse(fmt::format("rank {} of {} has no rendezvous store; start the workers with concerto-launch", job.rank,
                       job.world_size),
           kStoreVariable);
  }
  if (job.store.empty()) return cluster.store;
  if (is_configured && cluster.store != job.store) {
    refuse(
        fmt::format(
            "the configured store is {}, but the launcher uses {}; start the job with concerto-launch --rendezvous {}",
            cluster.store, job.store, cluster.store),
        "cluster.store");
  }
  return job.store;
}

/// The configuration's files where it names any, else those of the launcher.
std::unique_ptr<Store> open_etcd(const std::string& address, const JobEnvironment& job, const Config& config) {
  const SecurityConfig& security = config.security;
  StoreFiles files = job.store_files;
  if (!security.authority.empty()) files.authority = security.authority;
  if (!security.certificate.empty()) {
    files.certificate = security.certificate;
    files.private_key = security.private_key;
  }
  if (!security.credentials.empty()) files.credentials = security.credentials;
  StorePlaces places;
  places.address = job.store.empty() ? "cluster.store" : kStoreVariable;
  const bool is_launchers = security.credentials.empty() && !files.credentials.empty();
  places.credentials = is_launchers ? "CONCERTO_STORE_CREDENTIALS" : "security.credentials";
  EtcdConfig etcd = etcd_config(address, job.job, files, security.trusted_fabric);
  etcd.limits.call = store_patience(job.world_size);
  // What the launcher has reached in the same way is restarting, if it does not answer.
  const bool is_proven = !job.store.empty() && files == job.store_files &&
                         etcd_config(address, job.job, files, true).endpoints == etcd.endpoints;
  if (is_proven) {
    std::unique_ptr<Store> store = make_etcd_store(etcd);
    const auto end = std::chrono::steady_clock::now() + std::chrono::milliseconds(config.cluster.store_silence_ms);
    if (repeat_until(end, [&] { return store->get("job/open"); })) return store;
  }
  return open_etcd_store(etcd, places);
}

std::chrono::seconds own_certificate_life() {
  const char* const given = std::getenv(kCertificateLifeVariable);
  if (given == nullptr) return kCertificateLife;
  const std::string_view text = given;
  std::uint32_t count = 0;
  const auto [end, status] = std::from_chars(text.begin(), text.end(), count);
  const std::chrono::seconds life(count);
  if (status != std::errc{} || end != text.end() || life < kShortestCertificateLife || life > kAuthorityLife) {
    refuse(fmt::format("must be a number of seconds from {} to {}", kShortestCertificateLife.count(),
                       kAuthorityLife.count()),
           kCertificateLifeVariable);
  }
  return life;
}

}  // namespace

JobStore::JobStore(const JobEnvironment& job, const Config& config) {
  connect(job, config);
  if (config.security.audit_log.empty()) return;
  trail_ = std::make_unique<AuditTrail>(*store_, Identity{job.job, Role::kRank, job.rank, job.incarnation});
}

void JobStore::connect(const JobEnvironment& job, const Config& config) {
  const std::string address = store_of(job, config.cluster);
  if (!address.starts_with(kEmbedded)) {
    store_ = open_etcd(address, job, config);
    const JobAuthority& authority = authority_.emplace(job.job, "", own_certificate_life());
    keyring_ = std::make_shared<Keyring>(authority.issue({job.job, Role::kRank, job.rank, job.incarnation}));
    own_authority_ = authority.fingerprint();
    trust({});
    renewer_.emplace(keyring_, authority);
    return;
  }
  if (job.credentials.empty()) {
    refuse("the launcher's rendezvous store requires credentials, but none were provided", "CONCERTO_CREDENTIALS");
  }
  keyring_ = std::make_shared<Keyring>(read_credentials(job.credentials));
  network_ = make_network({.handshake = store_patience(job.world_size)});
  const Identity server{job.job, Role::kLauncher, 0, 0};
  store_ = make_embedded_store(*network_, address.substr(kEmbedded.size()), server,
                               {.call = store_patience(job.world_size)});
  renewer_.emplace(keyring_, *store_);
}

JobStore::~JobStore() {
  store_->limit_calls(std::chrono::milliseconds(1));  // a renewal may be waiting for it
}

std::unique_ptr<Network> JobStore::make_network(const NetworkLimits& limits, Privilege purpose) const {
  return make_keyring_network(keyring_, limits, {}, guard(purpose));
}

NetworkGuard JobStore::guard(Privilege purpose) const {
  return {purpose, [this](const std::string& why) { audit({"refused", "", why}); }};
}

void JobStore::audit(const AuditEvent& event) const {
  if (trail_) trail_->add(event);
}

std::optional<AuditHead> JobStore::audit_head() const {
  return trail_ ? trail_->flush_and_read_head() : std::nullopt;
}

void JobStore::trust(std::vector<std::string> authorities) const {
  if (own_authority_.empty()) return;
  authorities.push_back(own_authority_);
  keyring_->trust(std::move(authorities));
}

JobEnvironment with_policy(JobEnvironment job, Store& store, const ClusterConfig& cluster) {
  constexpr const char* kWhere = "rendezvous store, reading the job policy";
  const auto end = std::chrono::steady_clock::now() + std::chrono::milliseconds(cluster.meet_limit_ms);
  const auto found = repeat_until(end, [&] { return store.get(kPolicyKey); });
  if (!found) throw Error(ErrorCode::kIo, found.failure().message, kWhere);
  if (!found.value()) return job;
  const std::optional<JobPolicy> policy = parse_policy(found.value()->value);
  if (!policy)
    throw Error(ErrorCode::kCorrupt, "the policy is corrupt or was written by a different version of concerto-launch",
                kWhere);
  job.min_ranks = policy->least_members();
  job.fewest_ranks = policy->min_ranks;
  job.max_ranks = policy->max_ranks;
  return job;
}

}  // namespace concerto
