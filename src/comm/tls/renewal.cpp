// Each identity has one store key for its certificate request and one for the answer. Each renewal overwrites both.
#include "comm/tls/renewal.hpp"

#include <algorithm>
#include <condition_variable>
#include <exception>
#include <mutex>
#include <optional>
#include <string_view>
#include <utility>

#include <fmt/format.h>

#include "comm/threads.hpp"
#include "comm/tls/keys.hpp"

namespace concerto {
namespace {

constexpr std::chrono::milliseconds kSignerPollInterval{1'000};
/// The time limit of a renewal. It is long because all workers of a job renew at about the same time.
constexpr std::chrono::milliseconds kRenewalLimit{30'000};
constexpr std::chrono::milliseconds kLongestRenewalPause{60'000};

std::string grant_key(const Identity& identity) {
  return "certificates/grants/" + to_uri(identity);
}

/// Sleeps until `time`, and returns false if a stop is requested. Uses the wall clock, because a certificate keeps
/// aging while a machine is suspended.
bool sleep_until_wall_time(WallTime time, const std::stop_token& stop) {
  std::mutex mutex;
  std::condition_variable_any never;
  std::unique_lock lock(mutex);
  return !never.wait_until(lock, stop, time, [&stop] { return stop.stop_requested(); });
}

/// Signs a request and publishes the certificate. Errors are ignored, because a requester that gets no answer asks
/// again.
void sign_request(const JobAuthority& authority, const std::string& job, Store& store, const StoreEntry& request) {
  const auto identity = parse_identity(std::string_view(request.key).substr(kCertificateRequests.size()));
  if (!identity || identity->job != job) return;
  // Only the job's owner admits readers and operators, and no client may impersonate launcher 0, which serves the
  // store.
  if (identity->role != Role::kRank && identity->role != Role::kLauncher) return;
  if (identity->role == Role::kLauncher && identity->index == 0) return;
  try {
    const Result<std::string> certificate = authority.sign(request.value, *identity);
    if (certificate) (void)store.put(grant_key(*identity), certificate.value()).ok();
  } catch (const std::exception&) {
    // Memory may be temporarily short. Do not crash, because this process also serves the job's store.
    return;
  }
}

void sign_requests(const JobAuthority& authority, const std::string& job, Store& store, const std::stop_token& stop) {
  auto watch = store.watch(kCertificateRequests, 0);
  while (!watch) {
    if (!sleep_until_wall_time(std::chrono::system_clock::now() + kSignerPollInterval, stop)) return;
    watch = store.watch(kCertificateRequests, 0);
  }
  const std::stop_callback interrupt(stop, [&watch] { watch.value()->interrupt(); });
  while (!stop.stop_requested()) {
    const auto batch = watch.value()->next(kSignerPollInterval);
    if (!batch) {
      sleep_until_wall_time(std::chrono::system_clock::now() + kSignerPollInterval, stop);
      continue;
    }
    for (const StoreEvent& event : batch.value().events) {
      if (!event.is_deletion && !stop.stop_requested()) sign_request(authority, job, store, event.entry);
    }
  }
}

/// Returns the minimum time between two renewal attempts.
WallTime::duration renewal_pause(const Validity& validity) {
  const WallTime::duration life = validity.until - validity.from - kBackdating;
  return std::clamp<WallTime::duration>(life / 30, std::chrono::milliseconds(100), kLongestRenewalPause);
}

/// Renews the keyring's certificate. Returns the new validity period, or nullopt on failure.
std::optional<Validity> try_renewal(Keyring& keyring, const CertificateRenewer::Source& source,
                                    const std::stop_token& stop) {
  try {
    const Result<Credentials> renewed = source(stop);
    if (!renewed) return std::nullopt;
    const Validity validity = validity_of(renewed.value().certificate, "credentials");
    keyring.renew(renewed.value());
    return validity;
  } catch (const std::exception&) {  // Memory may be temporarily short.
    return std::nullopt;
  }
}

}  // namespace

CertificateSigner::CertificateSigner(const JobAuthority& authority, std::string job, Store& store) {
  const AsynchronousSignalBlock block;
  thread_ = std::jthread([&authority, job = std::move(job), &store](const std::stop_token& stop) {
    sign_requests(authority, job, store, stop);
  });
}

Result<Credentials> request_credentials(Store& store, const Identity& identity, const std::string& authority,
                                        std::chrono::milliseconds limit, const std::stop_token& stop) {
  const KeyOwner key = tls::make_key();
  const auto asked = store.put(std::string(kCertificateRequests) + to_uri(identity), tls::make_request(*key));
  if (!asked) return asked.failure();
  const auto watch = store.watch(grant_key(identity), asked.value());
  if (!watch) return watch.failure();
  const std::stop_callback interrupt(stop, [&watch] { watch.value()->interrupt(); });
  const auto deadline = std::chrono::steady_clock::now() + limit;
  while (!stop.stop_requested()) {
    const auto left = std::chrono::ceil<std::chrono::milliseconds>(deadline - std::chrono::steady_clock::now());
    if (left.count() <= 0) {
      return Failure{FailureKind::kTimeout, fmt::format("launcher 0 did not issue a certificate for {} within {} ms",
                                                        to_string(identity), limit.count())};
    }
    const auto batch = watch.value()->next(std::min(left, kSignerPollInterval));
    if (!batch) return batch.failure();
    // Skip answers to earlier requests, which certify a different key.
    for (const StoreEvent& event : batch.value().events) {
      if (tls::certifies(event.entry.value, authority, *key, identity)) {
        return Credentials{event.entry.value, tls::pem_of(*key), authority};
      }
    }
  }
  return Failure{FailureKind::kAborted, "the certificate request was cancelled"};
}

WallTime renewal_time(const Validity& validity, WallTime received) {
  const WallTime issued = validity.from + kBackdating;
  return std::max(std::min(issued, received) + (validity.until - issued) / 3, received + renewal_pause(validity));
}

CertificateRenewer::CertificateRenewer(std::shared_ptr<Keyring> keyring, Source source) {
  const Validity first = validity_of(keyring->credentials().certificate, "credentials");
  const AsynchronousSignalBlock block;
  thread_ =
      std::jthread([first, keyring = std::move(keyring), source = std::move(source)](const std::stop_token& stop) {
        WallTime due = renewal_time(first, std::chrono::system_clock::now());
        while (sleep_until_wall_time(due, stop)) {
          const std::optional<Validity> renewed = try_renewal(*keyring, source, stop);
          const WallTime now = std::chrono::system_clock::now();
          due = renewed ? renewal_time(*renewed, now) : now + renewal_pause(first);
        }
      });
}

CertificateRenewer::CertificateRenewer(const std::shared_ptr<Keyring>& keyring, const JobAuthority& authority)
    : CertificateRenewer(keyring, [keyring, &authority](const std::stop_token&) {
        return Result<Credentials>(authority.issue(holder_of(keyring->credentials())));
      }) {}

CertificateRenewer::CertificateRenewer(const std::shared_ptr<Keyring>& keyring, Store& store)
    : CertificateRenewer(keyring, [keyring, &store](const std::stop_token& stop) {
        const Credentials present = keyring->credentials();
        return request_credentials(store, holder_of(present), present.authority, kRenewalLimit, stop);
      }) {}

}  // namespace concerto
