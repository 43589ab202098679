// Records the staleness of hot and other blocks at the start of every step (see hot_rows_service.hpp).
#include "cluster/control/hot_rows_service.hpp"

#include <algorithm>
#include <vector>

#include "cluster/exchange/gathered_values.hpp"
#include "cluster/exchange/rank_steps.hpp"
#include "cluster/metrics/hot_rows_facts.hpp"
#include "cluster/metrics/replication_facts.hpp"

namespace concerto {
namespace {

void add_lags(StalenessStats& to, const StalenessStats& more) {
  to.reads += more.reads;
  to.sum += more.sum;
  to.largest = std::max(to.largest, more.largest);
}

class HotRowsService final : public RunService {
 public:
  explicit HotRowsService(const ServiceSetup& setup) : plan_(setup.plan), is_adding_(setup.node.is_adding) {
    for (BlockId b = 0; b < plan_.blocks.size(); ++b) {
      const ReplicatedBlock& block = plan_.blocks[b];
      if (!block.is_hot) continue;
      HotTableFacts& table = observed_[static_cast<std::size_t>(block.table)];
      const RowLengths lengths = setup.data.lengths(block.table);
      ++table.blocks;
      table.rows += plan_.row_count(b);
      table.max_lag = block.max_lag.value_or(0);
      table.share_of_entries += static_cast<double>(plan_.entries(b, lengths)) / static_cast<double>(lengths.entries());
    }
  }

  [[nodiscard]] std::uint16_t message_type() const override { return 0; }
  [[nodiscard]] bool on_message(ServiceHost&, Rank, std::span<const std::byte>) override { return false; }

  void step_begins(ServiceHost& host, const BlockStep& step) override {
    const AsynchronousNode& node = host.node();
    const Side read = node.reads(step);
    HotTableFacts& table = observed_[static_cast<std::size_t>(read)];
    if (table.rows == 0 || step.is_recovery) return;
    const auto count = [&](BlockId b) {
      const std::uint64_t lag = lag_of(node.need(step), node.replicator().clock(b));
      add_lags(plan_.blocks[b].is_hot ? table.hot : table.others, {1, lag, lag});
    };
    if (is_adding_) {
      std::ranges::for_each(step.blocks, count);
      return;
    }
    for (BlockId b = 0; b < plan_.blocks.size(); ++b) {
      if (plan_.blocks[b].table == read) count(b);
    }
  }

  void gather_report(RankSteps& steps, const Roster&, ReplicationFacts& facts) const override {
    facts.hot_rows = observed_;
    if (std::ranges::none_of(plan_.blocks, &ReplicatedBlock::is_hot)) return;
    std::vector<HotRowsFacts> all = all_gather_values(steps, observed_);
    all.erase(all.begin() + steps.rank());
    for (const HotRowsFacts& theirs : all) {
      for (std::size_t side = 0; side < theirs.size(); ++side) {
        add_lags(facts.hot_rows[side].hot, theirs[side].hot);
        add_lags(facts.hot_rows[side].others, theirs[side].others);
      }
    }
  }

 private:
  const BlockPlan& plan_;
  bool is_adding_;
  HotRowsFacts observed_{};
};

}  // namespace

std::array<HotRows, 2> configured_hot_rows(const ReplicationConfig& config) {
  static_assert(static_cast<int>(Side::kUsers) == 0, "by Side");
  return {{{config.users.hot.rows, config.users.hot.max_lag}, {config.items.hot.rows, config.items.hot.max_lag}}};
}

std::unique_ptr<RunService> make_hot_rows_service(const ServiceSetup& setup) {
  return std::make_unique<HotRowsService>(setup);
}

}  // namespace concerto
