// All workers of a synchronous job, without a communicator. Each has a thread, because the calls of its `WorkerLink`
// block, but only one thread runs at a time. An exchange is a copy between their buffers. A worker computes as far
// ahead as its node allows before it takes part in the next exchange.
#pragma once

#include <algorithm>
#include <condition_variable>
#include <deque>
#include <exception>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <numeric>
#include <optional>
#include <thread>
#include <utility>
#include <vector>

#include <gtest/gtest.h>

#include "concerto/base/error.hpp"

#include "base/check.hpp"
#include "cluster/sync/sharded.hpp"
#include "compute/backends.hpp"
#include "job_cases.hpp"

namespace concerto::test {

struct Case {
  const Dataset* data = nullptr;
  const HeldOut* test = nullptr;
  const HeldOut* validation = nullptr;
  TrainOptions options;
  std::uint32_t digest_every = 1;
  ShardedOptions layout{};  ///< `Ranks` sets the position, the workers, the rounds and `digest_every`.
  std::function<std::unique_ptr<Backend>(Rank)> backend = {};  ///< If it is empty, the workers use the CPU.
  std::function<Continuity(Rank)> continuity = {};
  std::optional<WarmStart> warm_start{};
  bool is_in_place = false;  ///< Whether GPUs exchange their own memory.
};

/// Returns the case of one of `row_solvers`.
inline Case case_of_solver(const std::string& name, const SkewedData& data = skewed_data()) {
  const TrainOptions options = row_solvers(data).at(name);
  return {&data.of(options.objective), &data.test, &data.of_few_users, options};
}

/// Trains the case in one process on the CPU.
inline TrainResult train_alone(const Case& c) {
  ThreadPool pool(1);
  return train(*make_cpu_backend(pool), *c.data, c.test, c.validation, c.options, c.warm_start, {}, {});
}

/// Returns the test set with the ratings that the model predicts after `epochs`, so that early stopping keeps about
/// that epoch.
inline HeldOut predicted_after(Case c, std::uint32_t epochs) {
  c.options.epochs = epochs;
  const TrainResult model = train_alone(c);
  HeldOut part{c.test->known, {}};
  for (RowIndex user = 0; user < part.known.rows; ++user) {
    for (EntryIndex k = part.known.offsets[user]; k < part.known.offsets[user + 1]; ++k) {
      const RowIndex item = part.known.columns[k];
      const float biases = static_cast<float>(model.mean) + model.users.bias(user) + model.items.bias(item);
      part.known.values[k] = std::inner_product(model.users.row(user).begin(), model.users.row(user).end(),
                                                model.items.row(item).begin(), biases);
    }
  }
  return part;
}

class Ranks {
 public:
  /// A piece of a round that has come from another worker.
  struct Arrival {
    StepId step;
    RoundKind kind = RoundKind::kRows;
    Rank from = 0;
    Rank to = 0;
    std::span<std::byte> bytes;
  };
  struct Member {
    Member(const NodeOptions& options, std::unique_ptr<ShardedTrainer> its_trainer)
        : rank(options.rank), node(options, 1), trainer(std::move(its_trainer)) {}
    Rank rank;
    Node node;
    std::unique_ptr<ShardedTrainer> trainer;
    std::vector<EpochRecord> epochs;
    bool stop = false;

    std::vector<SweepRound> rounds;
    std::vector<std::vector<std::uint64_t>> digests;  ///< Of the rounds of each sweep.
    std::deque<std::function<void()>> exchanges;      ///< Those that the node has begun.
    std::exception_ptr error;
  };

  Ranks(const Case& c, Rank ranks, std::uint32_t rounds = 4, unsigned threads = 1) : pool_(threads), offers_(ranks) {
    for (Rank r = 0; r < ranks; ++r) {
      ShardedOptions sharding = c.layout;
      sharding.rank = r;
      sharding.ranks = ranks;
      sharding.rounds = rounds;
      sharding.digest_every = c.digest_every;
      backends_.push_back(c.backend ? c.backend(r) : make_cpu_backend(pool_));
      auto trainer = std::make_unique<ShardedTrainer>(*backends_.back(), *c.data, c.test, c.validation, c.options,
                                                      c.warm_start, sharding);
      if (sharding.is_partitioned || sharding.has_wide_rows() || c.is_in_place)
        trainer->connect(link_of(r, c.is_in_place));
      NodeOptions node = node_options(c.options, sharding);
      if (c.continuity) node.first_epoch = trainer->tie(c.continuity(r));
      members_.emplace_back(node, std::move(trainer)).node.start();
    }
    if (ranks > 1) return;
    (void)members_[0].trainer->facts();
    members_[0].trainer->take_facts();
  }

  /// Trains until all workers have finished. If one throws, the others stop at their next exchange, and the error of
  /// the lowest rank is thrown.
  void run() {
    {
      std::vector<std::jthread> threads;
      threads.reserve(members_.size());
      for (Member& member : members_) threads.emplace_back([this, &member] { work(member); });
    }
    for (const Member& member : members_) {
      if (member.error) std::rethrow_exception(member.error);
    }
    for (const Member& member : members_) {
      ASSERT_TRUE(member.node.is_over()) << "rank " << member.rank << " waits in an exchange that others leave out";
      for (const Member& peer : members_) expect_equal_sizes(member, peer);
    }
  }

  /// Finishes all workers, and returns their result with the rows of all.
  TrainResult joined_result() {
    std::vector<TrainResult> results;
    for (Member& member : members_) {
      const TrainResult& result = results.emplace_back(member.trainer->finish());
      for (const Side side : {Side::kUsers, Side::kItems}) {
        if (!factors_of(result, side).is_partial()) continue;
        EXPECT_EQ(factors_of(result, side).held(), owned_rows(member.trainer->plan().of(side), member.rank));
      }
    }
    return join_results(results);
  }

  Member& member(Rank r) { return members_[r]; }
  [[nodiscard]] Rank size() const { return static_cast<Rank>(offers_.size()); }

  std::function<void()> before_exchange;  ///< It may throw, which ends the run of all workers there.
  std::function<void(const Arrival&)> tamper;
  std::map<RoundKind, std::uint64_t> bytes_of_rounds;  ///< From one worker to another.

 private:
  /// What a worker brings to an exchange: pieces, or the buffer of an all-gather.
  struct Offer {
    std::string name;
    Pieces pieces{};
    Exchange gathered{};
    std::optional<Arrival> round{};
  };
  /// Ends a worker's thread after another has ended.
  struct Abandoned : std::exception {};

  void work(Member& m) {
    const std::scoped_lock lock(baton_);
    try {
      for (auto effects = m.node.take_effects(); !effects.empty() || !m.exchanges.empty();
           effects = m.node.take_effects()) {
        for (const Effect& effect : effects) std::visit([&](const auto& e) { this->perform(m, e); }, effect);
        if (!effects.empty()) continue;
        m.exchanges.front()();
        m.exchanges.pop_front();
      }
    } catch (const Abandoned&) {
      return;
    } catch (const std::exception&) {
      m.error = std::current_exception();
    }
    has_any_ended_ = true;
    changed_.notify_all();
  }

  /// Waits until all workers have made an offer. The last one copies the bytes.
  void meet(Rank rank, Offer offer) {
    offers_[rank] = std::move(offer);
    const std::uint64_t meeting = arrivals_++ / size();
    if (arrivals_ % size() == 0) {
      if (before_exchange) before_exchange();
      for (Rank to = 0; to < size(); ++to) deliver(to);
      ++meetings_;
      changed_.notify_all();
    }
    changed_.wait(baton_, [&] { return meetings_ > meeting || has_any_ended_; });
    if (meetings_ == meeting) throw Abandoned();
  }

  void deliver(Rank to) {
    const Offer& mine = offers_[to];
    CONCERTO_CHECK(mine.name == offers_[0].name, "workers meet in different exchanges");
    CONCERTO_CHECK(mine.gathered.blocks == offers_[0].gathered.blocks, "workers lay their buffers out differently");
    for (const GatherBlock& block : mine.gathered.blocks) {
      if (block.owner == to) continue;
      std::ranges::copy(offers_[block.owner].gathered.buffer.subspan(block.offset, block.bytes),
                        mine.gathered.buffer.subspan(block.offset).begin());
    }
    for (Rank from = 0; from < mine.pieces.from.size(); ++from) {
      const std::span<std::byte> received = mine.pieces.from[from];
      CONCERTO_CHECK(offers_[from].pieces.to[to].size() == received.size(), "a piece has another size than expected");
      std::ranges::copy(offers_[from].pieces.to[to], received.begin());
      if (!mine.round || received.empty()) continue;
      bytes_of_rounds[mine.round->kind] += received.size();
      if (tamper) tamper({mine.round->step, mine.round->kind, from, to, received});
    }
  }

  WorkerLink link_of(Rank rank, bool is_in_place) {
    const auto all_to_all = [this, rank](std::span<const std::byte> given, std::span<std::byte> received,
                                         std::span<const std::size_t> sizes) {
      Pieces pieces;
      for (std::size_t peer = 0; peer < size(); ++peer) {
        given = given.subspan(pieces.to.emplace_back(given.first(sizes[std::size_t{rank} * size() + peer])).size());
        received = received.subspan(pieces.from.emplace_back(received.first(sizes[peer * size() + rank])).size());
      }
      meet(rank, {"messages", std::move(pieces)});
    };
    WorkerLink link{{{rank, size()}, all_to_all}, [this, rank](Transfer& rows) {
                      meet(rank, {"rows", rows.pieces()});
                    }};
    if (is_in_place) link.has_failed = [] { return false; };
    return link;
  }

  /// NCCL gets the rounds of a sweep only if these checksums agree.
  static void expect_equal_sizes(const Member& sender, const Member& receiver) {
    for (std::size_t sweep = 0; sweep < sender.digests.size() && sender.rank != receiver.rank; ++sweep) {
      EXPECT_EQ(sender.digests[sweep][2 * std::size_t{receiver.rank}],
                receiver.digests.at(sweep)[2 * std::size_t{sender.rank} + 1]);
    }
  }

  void all_gather(Member& m, const char* name, const Exchange& exchange, void (Node::*done)()) {
    m.exchanges.emplace_back([this, &m, name, exchange, done] {
      meet(m.rank, {name, {}, exchange});
      if (done == &Node::facts_exchanged) m.trainer->take_facts();
      (m.node.*done)();
    });
  }
  void perform(Member& m, const ExchangeFacts&) { all_gather(m, "facts", m.trainer->facts(), &Node::facts_exchanged); }
  void perform(Member& m, const ExchangeSums&) { all_gather(m, "sums", m.trainer->sums(), &Node::sums_exchanged); }
  void perform(Member& m, const ExchangeResult&) {
    all_gather(m, "result", m.trainer->result(), &Node::result_exchanged);
  }
  void perform(Member& m, const MeetAtEnd&) { all_gather(m, "end", {}, &Node::met_at_end); }
  void perform(Member& m, const ExchangeRows& e) {
    m.exchanges.emplace_back([this, &m, step = e.step] {
      meet(m.rank, {"round " + std::to_string(step.round),
                    m.trainer->transfer(step).pieces(),
                    {},
                    Arrival{step, m.rounds[step.round].kind, 0, 0, {}}});
      m.node.rows_exchanged(step);
    });
  }

  static void perform(Member& m, const BeginSweep& e) {
    m.rounds = m.trainer->begin_sweep(e.epoch, e.side);
    m.digests.push_back(m.trainer->digests_of_rounds());
    m.node.sweep_begun(m.rounds);
  }
  static void perform(Member& m, const RunStep& e) {
    m.trainer->run_step(e.step);
    m.node.step_finished(e.step);
  }
  static void perform(Member& m, const InstallRows& e) {
    m.trainer->install(e.step);
    m.node.rows_installed(e.step);
  }
  static void perform(Member& m, const MeasureEpoch& e) {
    m.trainer->end_steps();
    m.trainer->confirm_steps();
    m.trainer->measure(e.epoch, m.stop);
    m.node.epoch_measured();
  }
  static void perform(Member& m, const DecideEpoch& e) {
    const bool goes_on = m.trainer->decide(e.epoch);
    m.epochs.push_back(m.trainer->last_epoch());
    m.node.epoch_decided(goes_on);
  }
  static void perform(Member& m, const PrepareResult&) {
    m.trainer->prepare_result();
    m.node.result_prepared();
  }
  static void perform(Member& m, const MeasureResult&) {
    m.trainer->measure_result();
    m.node.result_measured();
  }
  static void perform(Member& m, const TakeResult&) {
    m.trainer->take_result();
    m.node.result_taken();
  }
  static void perform(Member&, const FinishRun&) {}
  static void perform(Member&, const SendMessage&) { ADD_FAILURE() << "the level strong sends no messages"; }

  ThreadPool pool_;
  std::vector<std::unique_ptr<Backend>> backends_;
  std::deque<Member> members_;
  std::mutex baton_;  ///< The thread that runs holds it.
  std::condition_variable_any changed_;
  std::vector<Offer> offers_;
  std::uint64_t arrivals_ = 0;
  std::uint64_t meetings_ = 0;  ///< Those that are complete.
  bool has_any_ended_ = false;
};

/// Expects that the workers draw and apply the negatives of one process. Sums over workers change the last bits of the
/// wide rows, and then a later sample may differ. So with wide rows, only the items of the first sweep are compared.
inline void expect_same_negatives(Case c, Rank workers) {
  c.options.negatives = 8;
  if (c.layout.has_wide_rows()) c.options.epochs = 1;
  Ranks run(c, workers);
  run.run();
  const TrainResult result = run.joined_result();
  const TrainResult alone =
      c.backend ? train(*c.backend(0), *c.data, c.test, c.validation, c.options, {}, {}, {}) : train_alone(c);
  EXPECT_LT(largest_difference(result.items, alone.items, {0, alone.items.rows()}), 1e-4F);
  if (!c.layout.has_wide_rows()) expect_near_run(result, alone);
}

/// Lets the workers run until so many exchanges are complete. Returns false if the run has fewer.
inline bool cut_off(Ranks& ranks, int exchanges) {
  ranks.before_exchange = [&exchanges] {
    if (exchanges-- == 0) throw Error(ErrorCode::kIo, "lost");
  };
  try {
    ranks.run();
  } catch (const Error&) {
    if (exchanges >= 0) throw;
  }
  ranks.before_exchange = {};
  return exchanges < 0;
}

/// Returns the message of the error that ends the run, or an empty string.
inline std::string error_of(Ranks& ranks) {
  try {
    ranks.run();
  } catch (const Error& error) {
    return error.what();
  }
  return "";
}

}  // namespace concerto::test
