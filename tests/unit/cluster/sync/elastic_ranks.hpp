// Ranks as threads with real trainers, whose rosters a test writes, and of which it cuts one off at a chosen operation.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <numeric>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <thread>
#include <utility>
#include <vector>

#include <gtest/gtest.h>

#include "concerto/base/error.hpp"

#include "cluster/control/dial.hpp"
#include "cluster/metrics/relaxed_meter.hpp"
#include "cluster/placement/range_balancer.hpp"
#include "cluster/relaxed/piece.hpp"
#include "cluster/sync/strong_training.hpp"
#include "comm/communicators.hpp"
#include "comm/mailbox.hpp"
#include "comm/nccl/device_collectives.hpp"
#include "compute/backends.hpp"
#include "job_cases.hpp"
#include "support/inproc_communicator.hpp"

namespace concerto::test {

/// Shows each message of a relaxed level before it is posted.
class TappedMailbox final : public Mailbox {
 public:
  explicit TappedMailbox(Mailbox& inner) : inner_(&inner) {}
  void post(std::vector<Letter> letters) override {
    for (Letter& letter : letters) {
      tap(parse_message(letter.head, letter.body).value().first);
      inner_->post({std::move(letter)});
    }
  }
  std::vector<Letter> take_letters() override { return inner_->take_letters(); }
  void on_letter(std::function<void()> notify) override { inner_->on_letter(std::move(notify)); }
  std::optional<Rank> lost_peer() override { return inner_->lost_peer(); }
  void give_up_on(Rank peer, const std::string& why) override { inner_->give_up_on(peer, why); }

  std::function<void(const PeerMessage&)> tap = [](const PeerMessage&) {};

 private:
  Mailbox* inner_;
};

/// Shows each operation's tag before it begins. Expects that sums are given only when replicas have come.
class TappedCommunicator : public Communicator {
 public:
  TappedCommunicator(Communicator& inner, std::function<void(const OperationTag&)> tap)
      : inner_(&inner), tap_(std::move(tap)), mailbox_(inner.mailbox()) {}
  [[nodiscard]] std::string_view name() const noexcept override { return inner_->name(); }
  [[nodiscard]] Rank rank() const noexcept override { return inner_->rank(); }
  [[nodiscard]] Rank size() const noexcept override { return inner_->size(); }
  OperationHandle exchange(const OperationTag& tag, const Pieces& pieces) override {
    if (tag.purpose == Purpose::kEpochSums && tag.kind == OperationKind::kAllGather) {
      for (const OperationHandle& receipt : receipts_) EXPECT_NE(receipt->state(), OperationState::kPending);
      receipts_.clear();
    }
    // An all-gather can take several exchanges, and is shown only once.
    const bool is_continued = std::exchange(last_, tag) == tag && tag.kind == OperationKind::kAllGather;
    return (is_continued ? *inner_ : tapped(tag)).exchange(tag, pieces);
  }
  OperationHandle send(const OperationTag& tag, Rank to, std::span<const std::byte> buffer) override {
    return tapped(tag).send(tag, to, buffer);
  }
  OperationHandle receive(const OperationTag& tag, Rank from, std::span<std::byte> buffer) override {
    return receipts_.emplace_back(tapped(tag).receive(tag, from, buffer));
  }
  TappedMailbox& mailbox() override { return mailbox_; }
  Result<void> wait(const OperationHandle& operation) override { return inner_->wait(operation); }
  void on_change(std::function<void()> notify) override { inner_->on_change(std::move(notify)); }
  void abort(std::string_view reason) noexcept override { inner_->abort(reason); }
  [[nodiscard]] std::optional<CommFailure> failure() const override { return inner_->failure(); }
  [[nodiscard]] CommCounters counters() const noexcept override { return inner_->counters(); }

 private:
  Communicator& tapped(const OperationTag& tag) {
    tap_(tag);
    return *inner_;
  }
  Communicator* inner_;
  std::function<void(const OperationTag&)> tap_;
  TappedMailbox mailbox_;
  std::vector<OperationHandle> receipts_;
  OperationTag last_;
};

/// Exchanges the memory of simulated GPUs, which the host can reach as long as their streams are not late.
class InPlaceCommunicator final : public TappedCommunicator, public DeviceCollectives {
 public:
  using TappedCommunicator::TappedCommunicator;
  OperationHandle exchange_in_place(const OperationTag& tag, const Pieces& pieces, StreamOrder /*order*/) override {
    return exchange(tag, pieces);
  }
  OperationHandle agree_on_rounds(const OperationTag& tag, std::uint32_t /*rounds*/,
                                  std::span<const std::uint64_t> /*digests*/) override {
    return barrier(tag);
  }
  [[nodiscard]] std::string_view host_transport() const noexcept override { return name(); }
  [[nodiscard]] bool is_waiting_for_peers() const noexcept override { return false; }
};

struct ElasticCase {
  const Dataset* data = nullptr;
  SharedHeldOut held_out;  ///< as test part and as validation part
  TrainOptions options;
  ShardedOptions layout{};  ///< `ElasticRanks` sets the position, the workers, the rounds and `digest_every`.
  std::uint32_t replicas = 2;
  std::function<std::unique_ptr<Backend>()> backend{};  ///< If it is empty, the workers use the CPU.
  std::optional<WarmStart> warm_start{};                ///< Only the initial workers have it.
  bool is_in_place = false;                             ///< Whether simulated GPUs exchange their own memory.
  DialSetting levels = kStrongSetting;
};

/// Asks for the state of every epoch.
class EveryStateTaker final : public StateTaker {
 public:
  explicit EveryStateTaker(std::function<void(const StateView&)> take) : take_(std::move(take)) {}
  [[nodiscard]] StateWish wish(std::uint32_t /*epoch*/) override { return {.is_due = true}; }
  void take(const StateView& state) override { take_(state); }

 private:
  std::function<void(const StateView&)> take_;
};

/// What befalls the members of a roster.
struct RosterFate {
  Rank victim = kNoRank;
  std::function<bool(const OperationTag&)> is_cut_at = nullptr;
  bool adjourns = false;  ///< the last member knows of a newer roster
  std::function<bool(const PeerMessage&)> is_cut_at_message = nullptr;
};

inline RosterFate cut_at_operation(Rank victim, std::uint64_t count) {
  return {victim, [count](const OperationTag&) mutable { return count-- == 0; }};
}

inline bool is_exchange_of_sums(const OperationTag& tag) {
  return tag.purpose == Purpose::kEpochSums && tag.index == 0;
}

/// Returns the numbers of the operations in which a worker gives its sums.
inline std::vector<std::uint64_t> ends_of_epochs(std::span<const OperationTag> operations) {
  std::vector<std::uint64_t> ends;
  for (std::size_t k = 0; k < operations.size(); ++k) {
    if (is_exchange_of_sums(operations[k])) ends.push_back(k);
  }
  return ends;
}

/// Cuts the victim off before it gives its sums of that epoch. The sums of the result count as one more epoch.
inline RosterFate cut_at_sums(Rank victim, std::uint32_t epoch) {
  return {victim, [epoch](const OperationTag& tag) mutable { return is_exchange_of_sums(tag) && --epoch == 0; }};
}

class ElasticRanks {
 public:
  using Ending = StrongTraining::Ending;
  struct Life {
    ThreadPool pool{1};
    std::unique_ptr<Backend> backend = make_cpu_backend(pool);
    std::unique_ptr<StrongTraining> training;
    StrongHooks hooks;
    GroupLink group;
    RelaxedMeter meter{[] { return 0.0; }, 0.0, nullptr};
    /// It sees what the worker is about to post. While it blocks, the worker is silent.
    std::function<void(const PeerMessage&)> on_message = [](const PeerMessage&) {};
    std::vector<std::uint32_t> told;       ///< epochs
    std::vector<OperationTag> operations;  ///< Those that it has begun under the last roster.
    RecoveryFacts recovery;                ///< the last
    Ending ending = Ending::kInterrupted;
    std::string error;
  };

  ElasticRanks(ElasticCase its_case, Rank founders) : case_(std::move(its_case)), founders_(founders), history_(1) {
    for (Rank rank = 0; rank < founders; ++rank) add(history_.back(), rank).training->load_as_founder();
    start(std::nullopt);
  }

  [[nodiscard]] std::vector<Rank> ranks() const { return history_.back().ranks(); }
  [[nodiscard]] std::span<const Roster> history() const { return history_; }
  [[nodiscard]] bool has(Rank rank) const { return lives_.contains(rank); }
  Life& operator[](Rank rank) { return lives_.at(rank); }

  void reconnect() { form(); }
  void join(Rank rank) { add(form(), rank); }
  void remove(Rank rank) {
    std::erase_if(form().members, [&](const RosterMember& member) { return member.rank == rank; });
    lives_.erase(rank);
  }
  void ask_to_leave(Rank rank) { std::ranges::find(form().members, rank, &RosterMember::rank)->is_leaving = true; }
  /// Gives each member so many consecutive blocks of the home side.
  void lease(std::vector<std::uint32_t> blocks) {
    form().change = RosterChange::kLeased;
    history_.back().order = encode_range_order({std::move(blocks)});
  }
  void change_levels(const DialSetting& levels) {
    form().change = RosterChange::kDialed;
    history_.back().order = encode_dial_change({{levels, DialCause::kOperator, "a test"}});
    has_relaxed_ = has_relaxed_ || levels.is_relaxed();
  }
  void roll_back(const std::optional<TrainingState>& to) {
    form().stage = RunStage::kStarting;
    history_.back().snapshot = "a checkpoint";
    start(to);
  }
  void advance(RunStage stage) {
    Roster& next = history_.emplace_back(history_.back());
    ++next.epoch;
    next.stage = stage;
    next.change = RosterChange::kAdvanced;
    next.order.clear();
  }

  /// All train under the last roster. Then a victim that was cut off is removed, and so is who has handed over.
  Ending train(const RosterFate& fate = {}) {
    bool was_cut = false;
    on_all([&](Rank rank, Life& life, Communicator& communicator, InprocFaults& faults) {
      life.operations.clear();
      life.error.clear();
      const auto cut_if = [&](const auto& is_cut_at, const auto& event) {
        if (rank != fate.victim || was_cut || !is_cut_at || !is_cut_at(event)) return;
        was_cut = true;
        faults.cut(communicator.rank());
      };
      const auto tap = [&](const OperationTag& tag) {
        life.operations.push_back(tag);
        cut_if(fate.is_cut_at, tag);
      };
      const std::unique_ptr<TappedCommunicator> tapped = case_.is_in_place
                                                             ? std::make_unique<InPlaceCommunicator>(communicator, tap)
                                                             : std::make_unique<TappedCommunicator>(communicator, tap);
      tapped->mailbox().tap = [&](const PeerMessage& message) {
        life.on_message(message);
        cut_if(fate.is_cut_at_message, message);
      };
      GroupLink group = life.group;
      group.is_superseded = [&] { return fate.adjourns && rank == ranks().back(); };
      life.ending = Ending::kInterrupted;
      life.ending = life.training->train({history_, *tapped, {}, group}, life.hooks);
    });
    const Ending ending = was_cut ? Ending::kInterrupted : lives_.begin()->second.ending;
    if (was_cut) remove(fate.victim);
    for (const RosterMember& member : std::vector(history_.back().members)) {
      if (member.is_leaving && ending == Ending::kHandedOver) remove(member.rank);
    }
    return ending;
  }

  /// Expects that all members have finished, and have recorded and reported every epoch once. Returns their result.
  TrainResult result() {
    std::vector<TrainResult> results;
    for (auto& [rank, life] : lives_) {
      if (life.ending != Ending::kFinished) throw Error(ErrorCode::kIo, "a member has not finished: " + life.error);
      TrainResult& result = results.emplace_back(life.training->finish());
      std::vector<std::uint32_t> epochs(result.epochs.size());
      std::ranges::iota(epochs, 1);
      EXPECT_TRUE(std::ranges::equal(result.epochs, epochs, {}, &EpochRecord::epoch));
      EXPECT_EQ(std::mismatch(life.told.rbegin(), life.told.rend(), epochs.rbegin(), epochs.rend()).first,
                life.told.rend());
      // Between barriers, each worker adds up the tallies that it has got in time.
      if (has_relaxed_ && results.size() > 1 && result.epochs.size() == results.front().epochs.size())
        std::copy(results.front().epochs.begin(), results.front().epochs.end() - 1, result.epochs.begin());
    }
    return join_results(results);
  }

  /// Instead of all else: the founders train undisturbed. What a snapshot of each epoch would have, by epoch.
  std::map<std::uint32_t, TrainingState> train_for_states() {
    std::map<std::uint32_t, TrainingState> states;
    std::mutex mutex;
    on_all([&](Rank rank, Life& life, Communicator& communicator, InprocFaults&) {
      ShardedTrainer& trainer = life.training->trainer();
      EveryStateTaker taker([&](const StateView& view) {
        const std::scoped_lock lock(mutex);
        const auto state = states.try_emplace(view.course.epoch, view.course, *case_.data, case_.options).first;
        for (const TableRows& own : trainer.own_rows()) copy_rows(own, view.arrays, state->second.arrays());
      });
      RankRun run;
      run.node = node_options(case_.options, sharding_of(rank));
      trainer.tie({std::nullopt, &taker});
      EXPECT_FALSE(drive_rank(trainer, communicator, run).failure);
    });
    return states;
  }

 private:
  static void copy_rows(const TableRows& own, std::span<const StateArray> from, std::span<const StateArray> to) {
    for (std::size_t k = 0; k < from.size(); ++k) {
      if (from[k].side != own.side) continue;
      for (RowIndex r = own.rows.begin; r < own.rows.end; ++r) {
        std::copy_n(from[k].data + r * from[k].stride, from[k].width, to[k].data + r * to[k].stride);
      }
    }
  }

  [[nodiscard]] ShardedOptions sharding_of(Rank rank) const {
    ShardedOptions sharding = case_.layout;
    sharding.rank = rank;
    sharding.ranks = founders_;
    sharding.rounds = 3;
    sharding.digest_every = 1;
    sharding.is_relaxed = founders_ > 1 && case_.levels.is_relaxed();
    return sharding;
  }

  Roster& form() {
    advance(history_.back().stage);
    history_.back().formed = history_.back().epoch;
    return history_.back();
  }

  Life& add(Roster& roster, Rank rank) {
    roster.members.insert(std::ranges::lower_bound(roster.members, rank, {}, &RosterMember::rank),
                          {rank, roster.epoch});
    Life& life = lives_[rank];
    if (case_.backend) life.backend = case_.backend();
    life.training = std::make_unique<StrongTraining>(StrongSetup{*life.backend,
                                                                 *case_.data,
                                                                 case_.held_out,
                                                                 case_.held_out,
                                                                 case_.options,
                                                                 roster.epoch == 1 ? case_.warm_start : no_warm_start_,
                                                                 sharding_of(rank),
                                                                 case_.replicas,
                                                                 case_.levels,
                                                                 {},
                                                                 {&life.meter}});
    life.hooks.on_epoch = [&life](const EpochRecord& record) { life.told.push_back(record.epoch); };
    life.hooks.on_resumed = [&life](Communicator&, const RecoveryFacts& facts) { life.recovery = facts; };
    life.group.give_up = [&life](const Failure& failure, ErrorReason) { life.error = failure.message; };
    return life;
  }

  void start(const std::optional<TrainingState>& from) {
    on_all([&](Rank, Life& life, Communicator& communicator, InprocFaults&) {
      life.training->start(history_, communicator);
      const bool has_mirrors = case_.layout.is_partitioned && case_.options.traits().solves_rows;
      life.training->set_initial_state(
          from && has_mirrors ? own_part(*from, life.training->trainer().plan(), communicator.rank()) : from);
    });
    advance(RunStage::kTraining);
  }

  void on_all(const std::function<void(Rank, Life&, Communicator&, InprocFaults&)>& work) {
    const std::vector<Rank> members = ranks();
    const InprocGroup group = make_inproc_group(static_cast<Rank>(members.size()), {});
    std::vector<std::jthread> threads(members.size());
    for (Rank place = 0; place < members.size(); ++place) {
      threads[place] = std::jthread([&, place] {
        Life& life = lives_.at(members[place]);
        try {
          work(members[place], life, *group.ranks[place], *group.faults);
        } catch (const Error& error) {
          life.error = error.what();
          group.ranks[place]->abort(life.error);
        }
      });
    }
  }

  ElasticCase case_;
  Rank founders_;
  bool has_relaxed_ = case_.levels.is_relaxed();
  std::optional<WarmStart> no_warm_start_;
  std::vector<Roster> history_;
  std::map<Rank, Life> lives_;
};

inline TrainResult to_the_end(ElasticRanks& ranks) {
  if (ranks.train() == ElasticRanks::Ending::kHandedOver) ranks.train();
  return ranks.result();
}

inline TrainResult undisturbed(ElasticCase c, Rank workers = 4) {
  c.replicas = 0;
  ElasticRanks ranks(c, workers);
  return to_the_end(ranks);
}

/// Trains while members are lost within `operations` operations, join and leave. One drawn founder is spared, so that
/// there is always a state.
inline TrainResult disturbed(const ElasticCase& c, std::uint64_t seed, std::uint64_t operations = 45) {
  Random random(seed);
  const auto draw = [&](std::uint64_t below) { return static_cast<Rank>(random.below(below)); };
  const Rank founders = 1 + draw(4);
  const Rank spared = draw(founders);
  ElasticRanks ranks(c, founders);
  for (int turn = 0; turn < 5; ++turn) {
    const std::vector<Rank> members = ranks.ranks();
    const Rank victim = members[draw(members.size())];
    RosterFate fate = cut_at_operation(victim, draw(operations));
    if (victim == spared) fate = {.adjourns = true};
    // Also after a result: a newer roster may come before the proposal to publish it.
    const ElasticRanks::Ending ending = ranks.train(fate);
    Rank other = draw(5);
    if (other == spared) other = 5;
    if (!ranks.has(other)) {
      ranks.join(other);
    } else if (ending != ElasticRanks::Ending::kInterrupted) {
      ranks.ask_to_leave(other);
    }
  }
  return to_the_end(ranks);
}

inline double rmse(const TrainResult& result) {
  return result.final_test.value_or(MetricValues{}).at("rmse");
}

}  // namespace concerto::test
