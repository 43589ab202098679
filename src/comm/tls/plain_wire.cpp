// Who one is: magic and version (4 bytes), length (2, little-endian), the identity's URI. A side that speaks TLS sends
// something else, and is refused.
#include <array>

#include <boost/asio/read.hpp>
#include <boost/asio/write.hpp>
#include <fmt/format.h>

#include "base/codec/little_endian.hpp"
#include "comm/tls/wire.hpp"

namespace concerto::tls {
namespace {

constexpr std::string_view kMagic = "COP1";
constexpr std::size_t kLongestUri = 256;

class PlainWire final : public Wire {
 public:
  PlainWire(asio::io_context& io, const Identity& self) : socket_(io) {
    const std::string uri = to_uri(self);
    greeting_ = kMagic;
    append_numbers(greeting_, static_cast<std::uint16_t>(uri.size()));
    greeting_ += uri;
  }

  [[nodiscard]] tcp::socket& socket() override { return socket_; }

  void handshake(bool /*is_server*/, const std::string& address, Greeted done) override {
    address_ = address;
    asio::async_write(socket_, asio::buffer(greeting_),
                      [this, done = std::move(done)](const Code& error, std::size_t) mutable {
                        if (error) return done(ended(error));
                        read_greeting(std::move(done));
                      });
  }
  void read_some(asio::mutable_buffer into, Done done) override { socket_.async_read_some(into, std::move(done)); }
  void write(std::vector<asio::const_buffer> buffers, Done done) override {
    asio::async_write(socket_, std::move(buffers), std::move(done));
  }
  void goodbye() override {
    Code ignored;
    socket_.shutdown(tcp::socket::shutdown_send, ignored);
  }

 private:
  [[nodiscard]] Failure ended(const Code& error) const {
    return {FailureKind::kLost,
            fmt::format("{} closed the connection during the handshake: {}", address_, error.message())};
  }
  void read_greeting(Greeted done) {
    asio::async_read(socket_, asio::buffer(prefix_), [this, done = std::move(done)](const Code& error, std::size_t) {
      if (error) return done(ended(error));
      LittleEndianReader in(prefix_);
      const bool is_plain = in.text(kMagic.size()) == kMagic;
      const auto length = in.number<std::uint16_t>();
      if (!is_plain || length > kLongestUri) {
        return done(
            Failure{FailureKind::kRefused, fmt::format("{} does not use the unencrypted channel protocol", address_)});
      }
      uri_.resize(length);
      asio::async_read(socket_, asio::buffer(uri_), [this, done](const Code& failed, std::size_t) {
        if (failed) return done(ended(failed));
        const auto peer = parse_identity(uri_);
        if (peer) return done(peer);
        done(Failure{FailureKind::kRefused, fmt::format("{} did not identify itself as a process of a job", address_)});
      });
    });
  }
  tcp::socket socket_;
  std::string address_;
  std::string greeting_;
  std::array<std::byte, 6> prefix_{};
  std::string uri_;
};

}  // namespace

WireMaker plain_wires(const Identity& self) {
  return [self](asio::io_context& io) { return std::make_shared<PlainWire>(io, self); };
}

}  // namespace concerto::tls
