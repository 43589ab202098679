// The plots, each with what the manual promises of it.
#include "sim/membership/group_plot.hpp"

#include <algorithm>
#include <array>
#include <utility>

#include "base/random/rng.hpp"

namespace concerto::sim {
namespace {

class PlotDrawer {
 public:
  explicit PlotDrawer(std::uint64_t seed) : random_(seed, 77) {}
  GroupPlot draw();

 private:
  using Kind = Incident::Kind;

  std::uint32_t below(std::uint64_t bound) { return static_cast<std::uint32_t>(random_.below(bound)); }
  bool one_in(std::uint64_t count) { return below(count) == 0; }
  Tick between(unsigned least, unsigned most) { return Tick(least + below(most - least + 1)); }
  void add(Kind kind, Tick length, RankMask ranks, RankMask others = 0) {
    plot_.incidents.push_back({kind, at_, length, ranks, others});
    plot_.trains_until = std::max(plot_.trains_until, at_ + (length < kGroupHorizon ? length : Tick{0}) + Tick{600});
  }
  /// Only channels show a cut between ranks.
  void need_channels(Rank least_ranks) {
    plot_.ranks = std::max(plot_.ranks, least_ranks);
    plot_.with_channels = kEveryRank;
  }
  [[nodiscard]] RankMask victim(Rank further = 0) const { return mask_of((victim_ + further) % plot_.ranks); }
  void lose_victim_within(Tick limit) {
    plot_.may_be_lost = victim();
    plot_.verdict_by = at_ + limit;
    plot_.min_ranks = below(plot_.ranks + 1);
    plot_.finishes = plot_.min_ranks > 0 && plot_.min_ranks < plot_.ranks;
  }

  void kill() {
    add(Kind::kKill, Tick{1'500}, victim());
    const Tick unaided = plot_.with_channels == kEveryRank ? Tick{1'000} : kGroupLimits.dead_after;
    lose_victim_within(plot_.launchers_tell ? Tick{100} : unaided);
  }
  void replacement_while_loading() {
    add(Kind::kKill, Tick{1'500}, victim());
    plot_.launchers_tell = plot_.launchers_restart = true;
    plot_.may_be_lost = victim();
    plot_.ends_with = plot_.ranks;
    plot_.loads_until = 3 * kGroupStoreSilence;
  }
  void long_freeze() {
    const Tick length = between(2'100, 4'000);
    add(Kind::kFreeze, length, victim());
    if (one_in(2)) add(Kind::kWatchHangs, length * 2, victim());
    lose_victim_within(kGroupLimits.dead_after);
    at_ += Tick{1};
    if (one_in(2)) add(Kind::kGiveUp, {}, victim());  // as it wakes
  }
  void starvation() {
    for (int i = 0; i < 4; ++i, at_ += Tick{900}) {
      const RankMask starved = random_();
      add(Kind::kFreeze, between(100, 700), starved);
    }
  }
  void all_frozen() { add(Kind::kFreeze, between(500, 8'000), kEveryRank); }
  void stall() {
    add(Kind::kStall, kGroupHorizon, victim());
    lose_victim_within(kGroupLimits.stalled_after + kGroupLimits.dead_after);
  }
  void flapping() {
    need_channels(2);
    for (int i = 0; i < 3; ++i, at_ += Tick{1'300}) {
      const Kind kind = one_in(2) ? Kind::kReset : Kind::kCut;
      add(kind, between(100, 1'100), victim(), ~victim());
    }
  }
  void one_observer_after_another() {
    need_channels(3);
    add(Kind::kMute, Tick{1'900}, victim(), victim(1));
    at_ += Tick{2'200};
    add(Kind::kMute, Tick{1'900}, victim(), victim(2));
  }
  void one_way_cut() {
    need_channels(2);
    add(Kind::kMute, kGroupHorizon, victim(), victim(1));
    lose_victim_within(2 * kGroupLimits.dead_after);
  }
  void deaf() {
    need_channels(3);
    add(Kind::kMute, kGroupHorizon, ~victim(), victim());
    lose_victim_within(2 * kGroupLimits.dead_after);
  }
  void no_witness() {
    plot_.ranks = 2;
    plot_.launchers_witness = false;
    add(Kind::kFreeze, kGroupHorizon, victim());
    plot_.finishes = false;
  }
  void cut_pair() {
    need_channels(2);
    add(Kind::kCut, kGroupHorizon, victim(), victim(1));
    plot_.may_be_lost = std::max(victim(), victim(1));
    plot_.verdict_by = at_ + kGroupLimits.dead_after;
    plot_.ends_with = plot_.ranks - 1;
  }
  void accuser_of_all() {
    need_channels(3);
    add(Kind::kCut, kGroupHorizon, victim(), ~victim());
    lose_victim_within(kGroupLimits.dead_after);
  }
  void split() {
    need_channels(4);
    const RankMask side = victim() | victim(1);
    add(Kind::kCut, kGroupHorizon, side, ~side);
    plot_.may_be_lost = plot_.ranks == 4 ? kEveryRank : side;
    plot_.ends_with = plot_.ranks - 2;
  }
  void machine() {
    need_channels(4);
    if (one_in(3)) plot_.ranks = 19;
    plot_.launchers_witness = false;
    plot_.may_be_lost = victim() | victim(1 + below(2));
    // On a ring, each of these is an observer of the next.
    if (plot_.ranks > 16 && one_in(2)) {
      plot_.ranks = 18;
      plot_.may_be_lost = 0x15555;
    }
    add(Kind::kFreeze, kGroupHorizon, plot_.may_be_lost);
  }
  void store_outage() {
    plot_.min_ranks = below(2);
    add(Kind::kStoreAway, one_in(2) ? between(700, 1'100) : between(1'100, 4'500), kEveryRank);
  }
  void blackout() {
    const Tick length = between(2'000, 3'000);
    add(Kind::kStoreAway, length, kEveryRank);
    add(Kind::kCut, length + between(0, 900), kEveryRank, kEveryRank);
  }
  void store_gone() {
    add(Kind::kStoreAway, kGroupHorizon, kEveryRank);
    plot_.finishes = false;
  }
  void store_gone_at_end() {
    plot_.min_ranks = below(2);
    plot_.store_ends_before_done = true;
  }
  void failing_collectives() {
    const bool passes = one_in(2);
    add(Kind::kCollectivesFail, passes ? between(200, 1'500) : kGroupHorizon, kEveryRank);
    plot_.finishes = passes;
  }
  void join() {
    add(Kind::kJoin, Tick{1'000}, mask_of(plot_.ranks));
    plot_.ends_with = plot_.ranks + 1;
    if (one_in(2)) return;
    add(Kind::kCut, kGroupHorizon, mask_of(plot_.ranks), victim());
    plot_.ends_with = plot_.ranks;
    if (plot_.with_channels != kEveryRank) {
      plot_.with_channels = 0;
      plot_.may_be_lost = mask_of(plot_.ranks);
    }
  }
  void all_ask_to_leave() {
    plot_.ends_with = plot_.min_ranks = 1 + below(plot_.ranks);
    add(Kind::kLeave, Tick{1'000}, kEveryRank);
    add(Kind::kRollback, {}, victim());
  }
  void storm();

  Random random_;
  GroupPlot plot_;
  Rank victim_ = 0;
  Tick at_{0};
};

void PlotDrawer::storm() {
  plot_.name = "storm";
  if (one_in(100)) plot_.ranks = 17;
  if (one_in(3)) plot_.min_ranks = below(plot_.ranks + 1);
  plot_.launchers_witness = !one_in(4);
  plot_.may_be_lost = kEveryRank;
  plot_.finishes.reset();
  for (auto left = 2 + below(9); left > 0; --left) {
    const auto kind = static_cast<Kind>(below(static_cast<unsigned>(one_in(3) ? Kind::kCount : Kind::kGiveUp)));
    at_ = one_in(2) ? at_ + between(0, 100) : between(100, 3'000);
    RankMask ranks = one_in(5) ? random_() : victim(one_in(2) ? 0 : below(plot_.ranks));
    if (kind == Kind::kJoin) ranks = mask_of(plot_.ranks + below(2));
    const Tick length = between(50, 4'000);
    add(kind, length, ranks, one_in(2) ? ~ranks : random_());
  }
  if (one_in(2)) plot_.trains_until = at_;  // the later stages get their share
}

GroupPlot PlotDrawer::draw() {
  constexpr std::array kPlots{std::pair("kill", &PlotDrawer::kill),
                              std::pair("replacement while loading", &PlotDrawer::replacement_while_loading),
                              std::pair("long freeze", &PlotDrawer::long_freeze),
                              std::pair("starvation", &PlotDrawer::starvation),
                              std::pair("all frozen", &PlotDrawer::all_frozen),
                              std::pair("stall", &PlotDrawer::stall),
                              std::pair("flapping", &PlotDrawer::flapping),
                              std::pair("one observer after another", &PlotDrawer::one_observer_after_another),
                              std::pair("one-way cut", &PlotDrawer::one_way_cut),
                              std::pair("deaf", &PlotDrawer::deaf),
                              std::pair("no witness", &PlotDrawer::no_witness),
                              std::pair("cut pair", &PlotDrawer::cut_pair),
                              std::pair("accuser of all", &PlotDrawer::accuser_of_all),
                              std::pair("split", &PlotDrawer::split),
                              std::pair("machine", &PlotDrawer::machine),
                              std::pair("store outage", &PlotDrawer::store_outage),
                              std::pair("blackout", &PlotDrawer::blackout),
                              std::pair("store gone", &PlotDrawer::store_gone),
                              std::pair("store gone at the end", &PlotDrawer::store_gone_at_end),
                              std::pair("failing collectives", &PlotDrawer::failing_collectives),
                              std::pair("join", &PlotDrawer::join),
                              std::pair("all ask to leave", &PlotDrawer::all_ask_to_leave)};
  plot_.ranks = 2 + below(4);
  if (one_in(3)) plot_.with_channels = one_in(2) ? 0 : random_();
  plot_.launchers_tell = one_in(2);
  plot_.launchers_restart = !one_in(4);
  victim_ = below(60);
  at_ = between(700, 1'200);
  if (one_in(2)) {
    storm();
  } else {
    const auto [name, write] = kPlots[below(kPlots.size())];
    plot_.name = name;
    (this->*write)();
  }
  if (plot_.loads_until == Tick{0} && one_in(3)) {
    plot_.loads_until = between(1'000, 5'000);
    plot_.trains_until += plot_.loads_until;
  }
  plot_.moves_blocks = one_in(3);
  return plot_;
}

}  // namespace

GroupPlot draw_group_plot(std::uint64_t seed) {
  return PlotDrawer(seed).draw();
}

}  // namespace concerto::sim
