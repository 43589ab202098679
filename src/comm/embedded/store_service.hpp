// What the embedded store's server does with the requests of its clients: rights, answers, and those that wait.
//
// Pure like the machine below it: clients are numbers, time is an argument, answers are returned. The server
// (store_server.cpp) adds connections and a timer.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "comm/audit_event.hpp"
#include "comm/embedded/store_access.hpp"
#include "comm/embedded/store_machine.hpp"
#include "comm/embedded/wire.hpp"
#include "comm/identity.hpp"

namespace concerto::embedded {

/// A connection of a client.
using ClientId = std::uint64_t;

struct Outgoing {
  ClientId to = 0;
  Answer answer;
};

class StoreService {
 public:
  /// `store` names these contents (wire.hpp, Welcome).
  StoreService(std::string job, std::string store, const MachineLimits& limits);

  /// A client of another job is not served: every request is refused.
  void connect(ClientId client, const Identity& identity);
  /// What it waited for is forgotten; its leases are not.
  void disconnect(ClientId client);

  /// Answers to this client and to others that waited for what has happened, in their order.
  [[nodiscard]] std::vector<Outgoing> handle(ClientId client, Request request, StoreTime now);
  /// Lets time pass.
  [[nodiscard]] std::vector<Outgoing> tick(StoreTime now);
  /// When a lease ends next.
  [[nodiscard]] std::optional<StoreTime> next_end() const { return machine_.next_end(); }
  /// Refusals, and what operators have read and written, since the last call.
  [[nodiscard]] std::vector<AuditEvent> take_events() { return std::exchange(events_, {}); }

 private:
  /// Of a poll that waits, in the order of their coming.
  using PollId = std::uint64_t;
  struct Client {
    Identity identity;
    bool is_greeted = false;
    std::set<PollId> polls;
    std::set<std::string> told;  ///< what it does again and again is one event
  };
  struct WaitingPoll {
    ClientId client = 0;
    std::uint64_t request = 0;
    std::string prefix;
    Revision after = 0;
  };

  struct Caller {
    ClientId id = 0;
    std::uint64_t request = 0;
    Client& client;
  };

  /// The answer, or nothing where it has to wait.
  using Reply = std::optional<AnswerBody>;
  [[nodiscard]] Reply answer(ClientId id, Request& request);
  [[nodiscard]] Reply reply(const Caller& caller, Hello& hello);
  [[nodiscard]] Reply reply(const Caller& caller, Ping& ping);
  [[nodiscard]] Reply reply(const Caller& caller, Put& put);
  [[nodiscard]] Reply reply(const Caller& caller, Get& get);
  [[nodiscard]] Reply reply(const Caller& caller, List& list);
  [[nodiscard]] Reply reply(const Caller& caller, Swap& swap);
  [[nodiscard]] Reply reply(const Caller& caller, Erase& erase);
  [[nodiscard]] Reply reply(const Caller& caller, Grant& grant);
  [[nodiscard]] Reply reply(const Caller& caller, KeepAlive& keep_alive);
  [[nodiscard]] Reply reply(const Caller& caller, Revoke& revoke);
  [[nodiscard]] Reply reply(const Caller& caller, Poll& poll);
  [[nodiscard]] static Reply reply(const Caller& caller, Reserved& reserved);
  [[nodiscard]] Reply reply(const Caller& caller, Cancel& cancel);
  [[nodiscard]] Reply reply(const Caller& caller, ListMore& more);

  /// Returns the refusal if the role or a revocation of `who` forbids the access.
  [[nodiscard]] std::optional<Failure> objection(const Identity& who, const StoreAccess& access) const;
  void note(Client& client, AuditEvent event);
  [[nodiscard]] std::optional<Failure> may_use(const Client& client, LeaseId lease) const;
  /// Up to `checked` there is known to be no change for it.
  [[nodiscard]] Reply changes_of(const WaitingPoll& poll, Revision checked) const;
  [[nodiscard]] bool is_falling_behind(Revision after) const;
  /// Those that may have an answer now, at a cost that does not grow with the others.
  [[nodiscard]] std::set<PollId> polls_concerned() const;
  void forget_poll(PollId id);
  /// Answers those for whom something has changed since the last call.
  void serve_waiting(std::vector<Outgoing>& out);
  void forget_ended_leases();
  /// A launcher that pays no heed to its revocation is thereby lost at once, and its ranks with it.
  void end_leases_if_revocation(std::string_view key);

  std::string job_;
  std::string store_;
  std::size_t page_bytes_;
  StoreMachine machine_;
  std::map<ClientId, Client> clients_;
  std::map<LeaseId, Identity> lease_owners_;
  std::map<PollId, WaitingPoll> polls_;
  std::map<std::string, std::set<PollId>, std::less<>> polls_by_prefix_;
  std::set<std::pair<Revision, PollId>> polls_by_revision_;
  PollId last_poll_ = 0;
  Revision served_ = 0;  ///< no poll waits for which there was a change up to here
  std::vector<AuditEvent> events_;
};

}  // namespace concerto::embedded
