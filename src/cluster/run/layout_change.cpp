// Serves `concerto job level` for a job that is partitioned under control = "auto" (see ranked_training.hpp).
//
// The workers pause after an epoch, and the coordinator records the new level in a membership view. If that level is
// relaxed, they gather the whole state and return to the stage `kStarting`, where they take the replicated layout.
#include <algorithm>
#include <memory>
#include <utility>
#include <variant>

#include "cluster/exchange/gathered_values.hpp"
#include "cluster/run/ranked_training.hpp"
#include "cluster/run/sizing/layout.hpp"
#include "cluster/run/sizing/rank_memory.hpp"

namespace concerto {

bool RankedTraining::can_change_layout() const {
  return founders_ > 1 && layout_.is_partitioned && level_follows_layout(inputs().config, inputs().options);
}

void RankedTraining::agree_on_room(RankSteps& steps) {
  if (can_change_layout())
    least_to_replicate_ = std::ranges::max(all_gather_values(steps, inputs().memory.least_to_replicate));
}

void RankedTraining::serve_level_requests(const Roster& roster, StrongHooks& hooks) {
  const std::vector<Roster> history = group_->rosters_after(0);
  if (was_relaxed(std::span(history).first(roster.epoch)))
    hooks.take_state = [this](TrainingState state) { gathered_ = std::move(state); };
  if (roster.index_of(job_.rank) != 0) return;
  const auto taken = std::make_shared<std::optional<DialWish>>();
  hooks.should_pause = [this, taken, &roster] { return (*taken = take_level_request(roster)).has_value(); };
  hooks.on_paused = [this, taken, &roster] {
    const std::optional<DialWish>& wish = *taken;
    if (!wish) return;
    const Standing standing = trainer().standing();
    // After the last epoch, the level is not changed. The request stays pending for a refit, or is answered when
    // training has ended.
    if (standing.phase == Standing::Phase::kOver)
      return group_->propose_order(roster.epoch, RosterChange::kAdvanced, "", "", true);
    group_->propose_order(roster.epoch, RosterChange::kDialed, wish->reason,
                          encode_dial_change({*wish, standing.epoch + 1, seconds_of_training()}), true);
  };
}

std::optional<DialWish> RankedTraining::take_level_request(const Roster& roster) {
  const std::optional<OperatorRequest> request = group_->level_request(roster.epoch);
  if (!request) return std::nullopt;
  LevelState position{origin_.level_control.setting};
  for (const Roster& each : group_->rosters_after(0)) position.apply_roster(each);
  auto verdict = interpret_level_request(request->level, position, true, origin_.level_control.setting);
  auto* const wish = std::get_if<DialWish>(&verdict);
  const std::string answer = wish != nullptr ? refuse_replicas(roster, wish->setting) : std::get<std::string>(verdict);
  if (wish == nullptr || !answer.empty()) {
    group_->answer_level_request(request->name, answer);
    return std::nullopt;
  }
  wish->request = request->name;
  if (is_relaxed(wish->setting)) wish->reason += "; the job changes to the replicated layout";
  return *wish;
}

std::string RankedTraining::refuse_replicas(const Roster& roster, const DialSetting& setting) try {
  if (!is_relaxed(setting)) return {};
  if (roster.members.size() < least_to_replicate_) {
    return "cannot change the level: bounded and eventual need the replicated layout, which does not fit in the memory "
           "of every worker; the job continues at level strong";
  }
  (void)users_at_start(asynchronous_setup(setting), roster);  // This throws if the blocks are too large to be sent.
  return {};
} catch (const Error& error) {
  return std::string("cannot change the level: ") + error.what();
}

void RankedTraining::follow_level(const Roster& start) {
  const std::vector<Roster> history = group_->rosters_after(0);
  if (!can_change_layout() || !was_relaxed(std::span(history).first(start.epoch))) return;
  has_changed_layout_ = true;
  const Rank least = std::min(least_to_replicate_, static_cast<Rank>(start.members.size()));
  origin_.least_workers = std::max(origin_.least_workers, least);
  make_strong_training();
}

}  // namespace concerto
