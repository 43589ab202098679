// Launchers that meet by a name which appears later than the process that it names, as in a cluster. This program's
// resolver knows one name more than the system's, and when.
#include <atomic>
#include <filesystem>
#include <string_view>

#include <arpa/inet.h>
#include <dlfcn.h>
#include <fmt/format.h>
#include <gmock/gmock.h>
#include <netdb.h>
#include <sys/socket.h>
#include <unistd.h>

#include "concerto/base/error.hpp"

#include "base/system/descriptor.hpp"
#include "rendezvous/join_file.hpp"
#include "rendezvous/services.hpp"

namespace {

constexpr std::string_view kName = "first.test";
// NOLINTBEGIN(cppcoreguidelines-avoid-non-const-global-variables): getaddrinfo has no argument for them
std::atomic<bool> is_known{false};
std::atomic<int> lookups{0};
std::atomic<int> detour{0};  ///< the port to which the next look-up alone leads
// NOLINTEND(cppcoreguidelines-avoid-non-const-global-variables)

}  // namespace

extern "C" int getaddrinfo(const char* name, const char* service, const addrinfo* req, addrinfo** pai) {
  static const auto of_the_system = reinterpret_cast<decltype(&getaddrinfo)>(dlsym(RTLD_NEXT, "getaddrinfo"));
  if (name == nullptr || name != kName) return of_the_system(name, service, req, pai);
  ++lookups;
  if (const int port = detour.exchange(0)) return of_the_system("127.0.0.1", std::to_string(port).c_str(), req, pai);
  return is_known ? of_the_system("127.0.0.1", service, req, pai) : EAI_NONAME;
}

namespace concerto {
namespace {

using std::chrono::milliseconds;

/// Binds the socket and does not listen: a launcher may do so at its port, and nobody else is given that.
std::uint16_t hold_port(const Descriptor& holder) {
  const int yes = 1;
  EXPECT_EQ(::setsockopt(holder.get(), SOL_SOCKET, SO_REUSEADDR, &yes, sizeof yes), 0);
  sockaddr_in address{};
  address.sin_family = AF_INET;
  address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
  socklen_t size = sizeof address;
  EXPECT_EQ(::bind(holder.get(), reinterpret_cast<const sockaddr*>(&address), size), 0);
  EXPECT_EQ(::getsockname(holder.get(), reinterpret_cast<sockaddr*>(&address), &size), 0);
  return ntohs(address.sin_port);
}

class EmbeddedServicesTest : public ::testing::Test {
 protected:
  EmbeddedServicesTest() : folder_(testing::TempDir() + "embedded_services_" + std::to_string(getpid())) {
    std::filesystem::create_directories(folder_);
    is_known = false;
    lookups = 0;
  }
  void TearDown() override { std::filesystem::remove_all(folder_); }

  [[nodiscard]] ServiceOptions options(std::uint32_t node) const {
    ServiceOptions options;
    options.assignment.job = "job";
    options.assignment.nodes = 2;
    options.assignment.node_rank = node;
    options.assignment.rendezvous = rendezvous_;
    options.join_file = folder_ / "join";
    options.pause = [](const std::string&) {};
    options.look_every = std::chrono::hours(1);
    return options;
  }
  /// What a second launcher says that finds nobody.
  [[nodiscard]] std::string complaint() const {
    ServiceOptions impatient = options(1);
    impatient.join_limit = milliseconds(10);
    try {
      (void)make_job_services(impatient);
    } catch (const Error& error) {
      return error.what();
    }
    return "none";
  }

  std::filesystem::path folder_;
  Descriptor holder_{::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0)};
  std::uint16_t port_ = hold_port(holder_);
  std::string rendezvous_ = fmt::format("{}:{}", kName, port_);
};

TEST_F(EmbeddedServicesTest, TheFirstNeedsNoNameAndTheOthersWaitForIt) {
  const auto first = make_job_services(options(0));
  EXPECT_EQ(lookups, 0);
  EXPECT_EQ(std::get<JoinToken>(read_join_file(folder_ / "join").value()).address, rendezvous_);

  ServiceOptions joining = options(1);
  int pauses = 0;
  joining.pause = [&](const std::string&) { is_known = ++pauses == 2; };
  const auto second = make_job_services(joining);
  EXPECT_EQ(lookups, 3);
  // Once found, it is found whatever becomes of the name.
  const std::string store = fmt::format("embedded://127.0.0.1:{}", port_);
  EXPECT_EQ(first->store(), store);
  EXPECT_EQ(second->store(), store);
}

TEST_F(EmbeddedServicesTest, WhoFindsNobodySaysWhatWasTriedAndForHowLong) {
  write_join_file(folder_ / "join", {"job", rendezvous_, std::string(64, 'a'), std::string(64, '5'), 32'503'680'000});
  const std::string begin = "--rendezvous: launcher 0 was not found within 0.01 s: " + rendezvous_;
  EXPECT_EQ(complaint(), begin + ": Host not found (authoritative)");
  is_known = true;
  EXPECT_EQ(complaint(), fmt::format("{} (127.0.0.1:{}): Connection refused", begin, port_));
}

TEST_F(EmbeddedServicesTest, TheFileOfAnEarlierTryOfTheSameJobIsWaitedOut) {
  is_known = true;
  const JoinToken stale{"job", rendezvous_, std::string(64, 'a'), std::string(64, '5'), 1};
  write_join_file(folder_ / "join", stale);
  const auto first = make_job_services(options(0));
  // As a file server shows it for a while.
  const JoinToken fresh = std::get<JoinToken>(read_join_file(folder_ / "join").value());
  write_join_file(folder_ / "join", stale);
  ServiceOptions joining = options(1);
  std::string said;
  joining.pause = [&](const std::string& awaited) {
    said += awaited;
    write_join_file(folder_ / "join", fresh);
  };
  EXPECT_EQ(make_job_services(joining)->store(), first->store());
  EXPECT_THAT(said, ::testing::HasSubstr("the join file is left over from another job"));
}

TEST_F(EmbeddedServicesTest, AFirstLauncherThatIsReplacedBetweenLookAndRequestIsAskedAgain) {
  is_known = true;
  ServiceOptions serving = options(0);
  ServiceOptions joining = options(1);
  serving.join_token = joining.join_token = format_advance_token({draw_join_secret()});
  const auto next = make_job_services(serving);
  const Descriptor other(::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0));
  detour = hold_port(other);
  serving.assignment.rendezvous = fmt::format("127.0.0.1:{}", detour.load());
  const auto last = make_job_services(serving);
  std::string said;
  joining.pause = [&](const std::string& awaited) { said += awaited; };
  EXPECT_EQ(make_job_services(joining)->store(), next->store());
  EXPECT_THAT(said, ::testing::HasSubstr("another launcher 0 has just started at this address"));
}

}  // namespace
}  // namespace concerto
