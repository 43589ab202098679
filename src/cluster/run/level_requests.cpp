// Serves `concerto job level` (see ranked_training.hpp). The workers pause after an epoch, and the coordinator records
// the new level in a membership view, under which they connect again.
#include <memory>
#include <variant>

#include "cluster/run/ranked_training.hpp"

namespace concerto {

void RankedTraining::serve_level_requests(const Roster& roster, StrongHooks& hooks) {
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
      return group_->propose_order(roster.epoch, RosterChange::kAdvanced, "", "");
    group_->propose_order(roster.epoch, RosterChange::kDialed, wish->reason,
                          encode_dial_change({*wish, standing.epoch + 1, seconds_of_training()}));
  };
}

std::optional<DialWish> RankedTraining::take_level_request(const Roster& roster) {
  const std::optional<OperatorRequest> request = group_->level_request(roster.epoch);
  if (!request) return std::nullopt;
  const LevelControlOrigin& origin = origin_.level_control;
  auto verdict = interpret_level_request(request->level, level_after(origin.setting, group_->rosters_after(0)),
                                         origin.control == "auto" ? std::optional(origin.setting) : std::nullopt);
  auto* const wish = std::get_if<DialWish>(&verdict);
  if (wish != nullptr && !(wish->setting.is_relaxed() && layout_.fetch_rounds > 0)) {
    wish->request = request->name;
    return *wish;
  }
  group_->answer_level_request(request->name,
                               wish == nullptr ? std::get<std::string>(verdict)
                                               : "cannot change the level: bounded and eventual need mirrors that are "
                                                 "kept, which do not fit in memory; the job continues at level strong");
  return std::nullopt;
}

}  // namespace concerto
