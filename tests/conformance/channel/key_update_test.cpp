// Keys of TLS are replaced under traffic in both directions, as somebody sees it who carries the records.
#include <array>
#include <cstddef>
#include <cstdint>
#include <future>
#include <memory>
#include <utility>
#include <vector>

#include <boost/asio/read.hpp>
#include <boost/asio/write.hpp>

#include "comm/tls/stream_network.hpp"
#include "comm/tls/tls_wire.hpp"
#include "links.hpp"

namespace concerto {
namespace {

/// Carries records until their sender ends. How many had the size of a KeyUpdate: 5 bytes, their type and a tag.
int carry_records(tls::tcp::socket& from, tls::tcp::socket& to) {
  constexpr std::size_t kHead = 5;
  constexpr std::size_t kKeyUpdate = 5 + 1 + 16;
  std::vector<std::uint8_t> record(kHead + 0xffff);
  int updates = 0;
  tls::Code error;
  while (boost::asio::read(from, boost::asio::buffer(record, kHead), error) == kHead) {
    const std::size_t size = std::size_t{record[3]} * 256 + record[4];
    if (boost::asio::read(from, boost::asio::buffer(&record[kHead], size), error) != size) break;
    if (size == kKeyUpdate) ++updates;
    boost::asio::write(to, boost::asio::buffer(record, kHead + size), error);
  }
  return updates;
}

/// Both sides send at once. Sizes are even, so that no record of theirs is taken for an update.
void exchange_numbered(const std::array<Channel*, 2>& channels, std::array<Arrivals<Message>, 2>& arrivals) {
  constexpr std::uint32_t kCount = 24;
  const auto size = [](std::uint32_t number) -> std::size_t { return number % 2 == 0 ? 100 : 512 << 10; };
  for (std::uint32_t i = 0; i < kCount; ++i) {
    for (Channel* channel : channels) ASSERT_TRUE(channel->send(numbered(i, size(i))).ok());
  }
  for (std::uint32_t i = 0; i < kCount; ++i) {
    for (auto& arrived : arrivals) ASSERT_TRUE(is_numbered(arrived.next().value_or(Message{}), i, size(i))) << i;
  }
}

/// Updates in each direction while 384 to 408 records of messages pass.
std::array<int, 2> key_updates_under(const tls::KeyLimits& keys) {
  boost::asio::io_context io;
  const auto loopback = boost::asio::ip::address_v4::loopback();
  tls::tcp::acceptor acceptor(io, {loopback, 0});
  std::future<std::array<int, 2>> carried;
  {
    const JobAuthority authority("job");
    std::array<Arrivals<Message>, 2> arrivals;
    Arrivals<std::shared_ptr<Channel>> accepted;
    const auto events = [&](std::size_t side) {
      return ChannelEvents{[&arrivals, side](Channel&, Message message) { arrivals.at(side).add(std::move(message)); },
                           nullptr};
    };
    const NetworkLimits limits{.handshake = kPatience};
    tls::StreamNetwork server(
        "job", tls::tls_wires(std::make_shared<Keyring>(authority.issue(rank_identity(0))), false, keys), limits);
    tls::StreamNetwork client(
        "job", tls::tls_wires(std::make_shared<Keyring>(authority.issue(rank_identity(1))), false, keys), limits);
    const auto listener = server.listen("127.0.0.1:0", [&](std::shared_ptr<Channel> channel) {
      accepted.add(std::move(channel));
      return events(0);
    });
    const std::string relay = tls::text_of(acceptor.local_endpoint());
    carried = std::async(std::launch::async, [&, address = listener->address()] {
      tls::tcp::socket near = acceptor.accept();
      tls::tcp::socket far(io);
      far.connect({loopback, static_cast<std::uint16_t>(std::stoi(address.substr(address.rfind(':') + 1)))});
      auto back = std::async(std::launch::async, [&] { return carry_records(far, near); });
      return std::array{carry_records(near, far), back.get()};
    });
    const auto here = client.connect(relay, rank_identity(0), events(1), kPatience).value();
    const auto there = accepted.next().value_or(nullptr);
    EXPECT_NE(there, nullptr);
    if (there) {
      exchange_numbered({here.get(), there.get()}, arrivals);
      for (const auto& channel : {here, there}) channel->cut({});
    }
  }
  return carried.get();
}

TEST(KeyUpdates, ComeAfterSoManyRecords) {
  for (const int updates : key_updates_under({.records = 7})) {
    EXPECT_GE(updates, 384 / 8 - 1);  // one may wait for room, for a record
    EXPECT_LE(updates, 408 / 7);
  }
}

TEST(KeyUpdates, ComeWithAge) {
  for (const int updates : key_updates_under({.age = milliseconds{0}})) EXPECT_GE(updates, 384 / 2);
}

TEST(KeyUpdates, DoNotComeBefore) {
  EXPECT_EQ(key_updates_under({}), (std::array{0, 0}));
}

}  // namespace
}  // namespace concerto
