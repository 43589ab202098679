// From a store's address to a client that is known to work, with errors for whoever configured it.
#include <algorithm>
#include <string_view>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "concerto/base/error.hpp"

#include "base/codec/split.hpp"
#include "comm/etcd/cluster.hpp"
#include "comm/stores.hpp"

namespace concerto {
namespace {

std::vector<std::string> hosts_and_ports(std::string_view address) {
  constexpr std::string_view kScheme = "etcd://";
  if (address.starts_with(kScheme)) address.remove_prefix(kScheme.size());
  const std::vector<std::string_view> parts = split_at(address, ',');
  return {parts.begin(), parts.end()};
}

bool says(const Failure& failure, std::string_view words) {
  return failure.message.find(words) != std::string::npos;
}

Error without_tls(const EtcdConfig& config, const StorePlaces& places) {
  std::vector<std::string> hosts;
  for (const std::string& endpoint : config.endpoints) hosts.push_back(endpoint.substr(endpoint.find("//") + 2));
  const bool has_files = !config.authority.empty() || !config.certificate.empty() || !config.credentials.empty();
  return Error(
      ErrorCode::kIo,
      fmt::format(
          "etcd at {} has no TLS; configure a TLS certificate for etcd or, if the network is trusted, {}allow "
          "unencrypted connections with --trusted-fabric for launchers and security.trusted_fabric = true for workers",
          fmt::join(hosts, ", "), has_files ? "remove the etcd certificate and password settings and " : ""),
      places.address);
}

Error explained(const Failure& failure, const EtcdConfig& config, const StorePlaces& places) {
  const auto error = [&](ErrorCode code, const std::string& what, const std::string& where) {
    return Error(code, fmt::format("{}: {}", what, failure.message), where);
  };
  if (says(failure, etcd::kHasNoTls)) return without_tls(config, places);
  if (config.credentials.empty() && says(failure, "user name is empty")) {
    return error(ErrorCode::kBadInput, "etcd requires a user name and password, but no credentials file was specified",
                 places.credentials);
  }
  if (failure.kind == FailureKind::kRefused && says(failure, "authentication")) {
    return error(ErrorCode::kBadInput,
                 fmt::format("etcd rejected the user name or password in {}", config.credentials.string()),
                 places.credentials);
  }
  const std::string endpoints = fmt::format("{}", fmt::join(config.endpoints, ", "));
  if (failure.kind == FailureKind::kRefused) {
    return error(ErrorCode::kIo, fmt::format("etcd at {} rejected the request", endpoints), places.address);
  }
  return error(ErrorCode::kIo, fmt::format("etcd at {} cannot be reached", endpoints), places.address);
}

}  // namespace

EtcdConfig etcd_config(const std::string& address, const std::string& job, const StoreFiles& files,
                       bool is_trusted_fabric) {
  EtcdConfig config;
  config.job = job;
  config.authority = files.authority;
  config.certificate = files.certificate;
  config.private_key = files.private_key;
  config.credentials = files.credentials;
  const std::vector<std::string> parts = hosts_and_ports(address);
  const bool is_here =
      std::ranges::all_of(parts, [](const std::string& part) { return etcd::is_this_machine("//" + part); });
  const bool is_plain = files.authority.empty() && files.certificate.empty() && (is_here || is_trusted_fabric);
  for (const std::string& part : parts) config.endpoints.push_back((is_plain ? "http://" : "https://") + part);
  return config;
}

std::unique_ptr<Store> open_etcd_store(const EtcdConfig& config, const StorePlaces& places) {
  std::unique_ptr<Store> store = make_etcd_store(config);
  const auto answer = store->get("job/open");
  if (answer) return store;
  const Failure& failure = answer.failure();
  if (!says(failure, "permission denied")) throw explained(failure, config, places);
  const std::string message = fmt::format("the etcd user may not use /concerto/{}/: {}", config.job, failure.message);
  throw etcd::PermissionDenied(ErrorCode::kBadInput, message, places.credentials);
}

}  // namespace concerto
