// Fetches the certificates that a first launcher presents, before they can be trusted.
//
// This deliberately does not use `Network`, because an unverified session must not be able to carry messages.
#include <chrono>
#include <optional>
#include <string>

#include <boost/asio/connect.hpp>
#include <boost/asio/ssl.hpp>
#include <fmt/format.h>

#include "comm/tls/join.hpp"
#include "comm/tls/keys.hpp"
#include "comm/tls/tls_wire.hpp"

namespace concerto {
namespace {

Result<ShownJob> read_presented_job(const SSL* session, const std::string& address) {
  const STACK_OF(X509)* const chain = SSL_get_peer_cert_chain(session);
  const bool is_pair = chain != nullptr && sk_X509_num(chain) == 2;
  const std::optional<Identity> who = is_pair ? tls::identity_of(sk_X509_value(chain, 0)) : std::nullopt;
  if (!who || who->role != Role::kLauncher || who->index != 0) {
    return Failure{FailureKind::kMismatch, fmt::format("the server at {} is not launcher 0 of a job", address)};
  }
  X509& authority = *sk_X509_value(chain, 1);
  return ShownJob{address, who->job, tls::pem_of(authority), tls::fingerprint_of(authority)};
}

}  // namespace

Result<ShownJob> look_at_job(const std::string& address, std::chrono::milliseconds limit) {
  using Tcp = boost::asio::ip::tcp;
  const auto met = [&](FailureKind kind, const tls::Code& error) {
    return Failure{kind, fmt::format("{}: {}", address, error.message())};
  };
  const std::size_t colon = address.rfind(':');
  std::string host = address.substr(0, colon);
  if (host.starts_with('[') && host.ends_with(']')) host = host.substr(1, host.size() - 2);
  boost::asio::io_context io;
  tls::Code unknown;
  const auto endpoints = Tcp::resolver(io).resolve(host, address.substr(colon + 1), unknown);
  if (unknown) return met(FailureKind::kUnreachable, unknown);

  boost::asio::ssl::context context(boost::asio::ssl::context::tlsv13_client);
  SSL_CTX_set_alpn_protos(context.native_handle(), reinterpret_cast<const unsigned char*>(tls::kJoinProtocol.data()),
                          static_cast<unsigned>(tls::kJoinProtocol.size()));
  boost::asio::ssl::stream<Tcp::socket> stream(io, context);
  Result<ShownJob> shown =
      Failure{FailureKind::kTimeout, fmt::format("could not connect to {} within {} ms", address, limit.count())};
  boost::asio::async_connect(stream.next_layer(), endpoints, [&](const tls::Code& error, const Tcp::endpoint&) {
    if (error) {
      shown = met(FailureKind::kUnreachable, error);
      return;
    }
    stream.async_handshake(boost::asio::ssl::stream_base::client, [&](const tls::Code& failed) {
      shown = failed ? met(FailureKind::kLost, failed) : read_presented_job(stream.native_handle(), address);
    });
  });
  io.run_for(limit);
  return shown;
}

}  // namespace concerto
