// What only the communicator over TCP can meet: ranks that do not come, addresses that are not there.
#include <csignal>
#include <future>

#include <gloo/transport/tcp/address.h>
#include <gmock/gmock.h>
#include <sys/wait.h>
#include <unistd.h>

#include "concerto/base/error.hpp"

#include "comm/gloo/gloo_transport.hpp"
#include "groups.hpp"

namespace concerto {
namespace {

using ::testing::HasSubstr;

class Gloo : public ::testing::Test {
 protected:
  Result<std::unique_ptr<Communicator>> make(Rank rank, Rank size, GlooOptions options, milliseconds connect) {
    FolderStore store(folder.path());
    if (options.network_interface.empty() && options.address.empty()) options.address = "127.0.0.1";
    return make_gloo_communicator(store, rank, size, options, {milliseconds(60'000), connect});
  }
  TemporaryFolder folder;
};

TEST_F(Gloo, NamesTheRanksThatDoNotCome) {
  const auto made = make(1, 4, {}, milliseconds(50));
  ASSERT_FALSE(made);
  EXPECT_EQ(made.failure().kind, FailureKind::kTimeout);
  EXPECT_THAT(made.failure().message, HasSubstr("0, 2, 3"));
}

TEST_F(Gloo, ARankThatAnnouncedItselfAndIsGoneCannotBeReached) {
  (void)make(0, 2, {}, milliseconds(50));
  const auto made = make(1, 2, {}, milliseconds(500));
  ASSERT_FALSE(made);
  EXPECT_THAT(made.failure().kind, ::testing::AnyOf(FailureKind::kTimeout, FailureKind::kUnreachable));
  EXPECT_THAT(made.failure().message, HasSubstr("rank 0"));
}

// This process plays the peer. It stops the worker, so that the reset arrives before Gloo accepts the connection.
TEST_F(Gloo, APeerThatDiesWhileConnectingDoesNotAbortTheProcess) {
  using gloo::transport::tcp::Address;
  const milliseconds limit(60'000);
  const Deadline deadline = std::chrono::steady_clock::now() + limit;
  const Socket listener = Socket::listen("127.0.0.1:0").value();
  const pid_t worker = ::fork();
  ASSERT_GE(worker, 0);
  if (worker == 0) {
    (void)std::signal(SIGPIPE, SIG_IGN);
    const Socket introduced = Socket::connect(listener.address().text(), deadline).value();
    const bool is_connected =
        GlooTransport::open(0, 2, "127.0.0.1", 0, limit)->connect(1, introduced, {}, deadline).ok();
    ::_exit(is_connected ? 1 : 0);
  }
  // Gloo lets the end with the lower address listen.
  const std::vector<char> own =
      Address(SocketAddress::resolve("127.0.0.2:1").value_or(SocketAddress{}).storage).bytes();
  ASSERT_TRUE(Socket::await_any({&listener}, deadline));
  const Socket introduced = listener.accept().value();
  const std::string announced = introduced.read(own.size(), deadline).value();
  const SocketAddress place{.storage = Address(std::vector<char>(announced.begin(), announced.end())).getSockaddr()};
  int status = 0;
  ASSERT_EQ(::kill(worker, SIGSTOP), 0);
  EXPECT_EQ(::waitpid(worker, &status, WUNTRACED), worker);
  {
    const Socket connection = Socket::connect(place.text(), deadline).value();
    const linger reset{.l_onoff = 1, .l_linger = 0};
    EXPECT_EQ(::setsockopt(connection.descriptor(), SOL_SOCKET, SO_LINGER, &reset, sizeof reset), 0);
  }
  EXPECT_TRUE(introduced.write(std::string(own.begin(), own.end()) + "+"));
  EXPECT_EQ(::shutdown(introduced.descriptor(), SHUT_WR), 0);
  EXPECT_EQ(::kill(worker, SIGCONT), 0);
  ASSERT_EQ(::waitpid(worker, &status, 0), worker);
  EXPECT_EQ(status, 0);
}

TEST_F(Gloo, ATakenRankIsRefused) {
  (void)make(0, 2, {}, milliseconds(50));
  const auto made = make(0, 2, {}, milliseconds(50));
  ASSERT_FALSE(made);
  EXPECT_EQ(made.failure().kind, FailureKind::kConflict);
}

TEST_F(Gloo, AnotherPrefixIsAnotherGroup) {
  (void)make(0, 2, {}, milliseconds(50));
  GlooOptions next;
  next.prefix = "collectives/1";
  auto other = std::async(std::launch::async, [&] { return make(1, 2, next, milliseconds(60'000)); });
  const auto made = make(0, 2, next, milliseconds(60'000));
  const auto made_there = other.get();
  ASSERT_TRUE(made) << made.failure().message;
  ASSERT_TRUE(made_there) << made_there.failure().message;
  const auto there = made_there.value()->barrier(tag(0));
  EXPECT_TRUE(made.value()->wait(made.value()->barrier(tag(0))));
  EXPECT_TRUE(made_there.value()->wait(there));
}

TEST_F(Gloo, AnotherNumberOfRanksIsNoticed) {
  auto other = std::async(std::launch::async, [&] { return make(1, 2, {}, milliseconds(60'000)); });
  const auto made = make(0, 3, {}, milliseconds(2'000));
  EXPECT_FALSE(made);
  const auto there = other.get();
  ASSERT_FALSE(there);
  EXPECT_EQ(there.failure().kind, FailureKind::kCorrupt) << there.failure().message;
}

TEST_F(Gloo, RefusesAddressesThatAreNotThisMachines) {
  GlooOptions options;
  options.address = "no.such.host.invalid";
  EXPECT_THROW((void)make(0, 2, options, milliseconds(50)), Error);
  options.address = "192.0.2.1";  // for documentation: nobody's
  EXPECT_THROW((void)make(0, 2, options, milliseconds(50)), Error);
  options.network_interface = "nosuch0";
  EXPECT_THROW((void)make(0, 2, options, milliseconds(50)), Error);
}

TEST_F(Gloo, AnInterfaceServesAsWellAsAnAddress) {
  GlooOptions options;
  options.network_interface = "lo";
  auto other = std::async(std::launch::async, [&] { return make(1, 2, options, milliseconds(60'000)); });
  const auto made = make(0, 2, options, milliseconds(60'000));
  const auto made_there = other.get();
  EXPECT_TRUE(made) << made.failure().message;
  EXPECT_TRUE(made_there) << made_there.failure().message;
}

}  // namespace
}  // namespace concerto
