// The Store on etcd. Keys lie under "/concerto/JOB/keys/".
#include <memory>
#include <utility>

#include <fmt/format.h>

#include "concerto/base/error.hpp"

#include "comm/etcd/cluster.hpp"
#include "comm/etcd/etcd_watch.hpp"
#include "comm/job_environment.hpp"
#include "comm/store_keys.hpp"
#include "comm/stores.hpp"

namespace concerto {
namespace {

using namespace etcd;  // NOLINT: the gateway's bodies by their names

Failure not_an_answer(const std::string& what) {
  return {FailureKind::kCorrupt, what + ": invalid response from etcd"};
}

std::string checked_prefix(const std::string& job) {
  // A name with a slash would reach into another job.
  if (!is_job_name(job))
    throw Error(ErrorCode::kBadInput, "must consist of 1 to 64 letters, digits, '-' or '_'", "job name");
  return "/concerto/" + job + "/";
}

class EtcdStore final : public Store {
 public:
  explicit EtcdStore(const EtcdConfig& config)
      : cluster_(std::make_shared<Cluster>(config)), keys_(checked_prefix(config.job) + "keys/") {}
  ~EtcdStore() override { cluster_->close(); }
  EtcdStore(const EtcdStore&) = delete;
  EtcdStore& operator=(const EtcdStore&) = delete;

  [[nodiscard]] std::string description() const override { return cluster_->description(); }
  void limit_calls(std::chrono::milliseconds limit) noexcept override { cluster_->call_limit().lower(limit); }

  [[nodiscard]] Result<Revision> put(std::string_view key, std::string_view value, LeaseId lease) override {
    if (auto refusal = refused_entry(key, value)) return *refusal;
    return ask(parse_revision, "/v3/kv/put", put_body(full(key), value, lease), Repeat::kNever,
               fmt::format("put '{}'", key));
  }

  [[nodiscard]] Result<std::optional<StoreEntry>> get(std::string_view key) override {
    if (auto refusal = refused_key(key)) return *refusal;
    auto answer =
        ask(parse_range, "/v3/kv/range", range_body({full(key), {}}), Repeat::kSafe, fmt::format("get '{}'", key));
    if (!answer) return answer.failure();
    if (answer.value().entries.empty()) return std::optional<StoreEntry>{};
    return std::optional(shown(std::move(answer.value().entries.front())));
  }

  [[nodiscard]] Result<Listing> list(std::string_view prefix) override {
    if (auto refusal = refused_prefix(prefix)) return *refusal;
    auto listing = list_keys(*cluster_, full(prefix));
    if (listing) {
      for (StoreEntry& entry : listing.value().entries) entry.key.erase(0, keys_.size());
    }
    return listing;
  }

  [[nodiscard]] Result<SwapOutcome> compare_and_swap(std::string_view key, Revision expected, std::string_view value,
                                                     LeaseId lease) override {
    if (auto refusal = refused_entry(key, value)) return *refusal;
    const auto what = fmt::format("compare and swap '{}'", key);
    bool was_repeated = false;
    const auto body =
        call("/v3/kv/txn", put_if_body(full(key), expected, value, lease), Repeat::kNever, what, &was_repeated);
    if (!body) return body.failure();
    auto answer = parse_transaction(body.value());
    if (!answer) return not_an_answer(what);
    if (was_repeated && !answer->succeeded)
      return Failure{FailureKind::kTimeout,
                     what + ": etcd shut down during the request, so the write may or may not have been applied"};
    SwapOutcome outcome;
    outcome.swapped = answer->succeeded;
    if (outcome.swapped) outcome.revision = answer->revision;
    if (!outcome.swapped && !answer->entries.empty()) outcome.present = shown(std::move(answer->entries.front()));
    return outcome;
  }

  [[nodiscard]] Result<bool> erase(std::string_view key) override {
    if (auto refusal = refused_key(key)) return *refusal;
    const auto erased =
        ask(parse_erased, "/v3/kv/deleterange", erase_body(full(key)), Repeat::kNever, fmt::format("erase '{}'", key));
    if (!erased) return erased.failure();
    return erased.value() > 0;
  }

  [[nodiscard]] Result<LeaseId> grant_lease(std::chrono::milliseconds time_to_live) override {
    const std::string what = "grant a lease";
    if (time_to_live.count() <= 0)
      return Failure{FailureKind::kRefused, fmt::format("{}: invalid duration of {} ms", what, time_to_live.count())};
    const auto seconds = std::chrono::ceil<std::chrono::seconds>(time_to_live).count();
    // Asked twice it leaves a lease that nobody keeps alive.
    const auto body = call("/v3/lease/grant", grant_body(seconds), Repeat::kSafe, what);
    if (!body) return body.failure();
    const auto answer = parse_grant(body.value());
    if (!answer || answer->lease == 0) return not_an_answer(what);
    return answer->lease;
  }

  [[nodiscard]] Result<std::chrono::milliseconds> keep_alive(LeaseId lease) override {
    const std::string what = "keep a lease alive";
    const auto body = call("/v3/lease/keepalive", lease_body(lease), Repeat::kSafe, what);
    if (!body) return body.failure();
    const auto answer = parse_keep_alive(body.value());
    if (!answer) return not_an_answer(what);
    if (answer->seconds <= 0)
      return Failure{FailureKind::kLost, fmt::format("{}: lease {} has expired or was revoked", what, lease)};
    return std::chrono::milliseconds(std::chrono::seconds(answer->seconds));
  }

  [[nodiscard]] Result<void> revoke(LeaseId lease) override {
    const auto body = call("/v3/lease/revoke", lease_body(lease), Repeat::kSafe, "revoke a lease");
    // kLost from a server that answers: there is no such lease any more.
    if (!body && body.failure().kind != FailureKind::kLost) return body.failure();
    return {};
  }

  [[nodiscard]] Result<std::unique_ptr<StoreWatch>> watch(std::string_view prefix, Revision after) override {
    if (auto refusal = refused_prefix(prefix)) return *refusal;
    return std::unique_ptr<StoreWatch>(std::make_unique<EtcdWatch>(cluster_, full(prefix), keys_.size(), after));
  }

 private:
  [[nodiscard]] std::string full(std::string_view key) const { return keys_ + std::string(key); }
  [[nodiscard]] StoreEntry shown(StoreEntry entry) const {
    entry.key.erase(0, keys_.size());
    return entry;
  }

  Result<std::string> call(std::string_view path, const std::string& body, Repeat repeat, const std::string& what,
                           bool* was_repeated = nullptr) {
    return cluster_->call(path, body, StoreDeadline(cluster_->call_limit()), repeat, what, was_repeated);
  }

  template <class Answer>
  Result<Answer> ask(std::optional<Answer> (*parse)(std::string_view), std::string_view path, const std::string& body,
                     Repeat repeat, const std::string& what) {
    const auto text = call(path, body, repeat, what);
    if (!text) return text.failure();
    if (auto answer = parse(text.value())) return std::move(*answer);
    return not_an_answer(what);
  }

  std::shared_ptr<Cluster> cluster_;
  std::string keys_;
};

}  // namespace

std::unique_ptr<Store> make_etcd_store(const EtcdConfig& config) {
  return std::make_unique<EtcdStore>(config);
}

}  // namespace concerto
