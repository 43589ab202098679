// See aging.hpp.
#include "recommend/update/aging.hpp"

#include <cmath>

#include <fmt/format.h>

#include "concerto/base/pages.hpp"

#include "data/dataset/age_weights.hpp"
#include "data/streaming/read_ahead.hpp"
#include "data/text/times.hpp"
#include "data/timeline/timeline.hpp"
#include "model/adjustments.hpp"
#include "recommend/histories.hpp"
#include "setup/json_text.hpp"

namespace concerto {

Aging aging_of(const Model& old, const UpdateData& data, const Log& log) {
  constexpr double kNoticeableGap = 7.0;  // In half-lives. The weights then differ by a factor of 100.
  constexpr double kLargestGap = 20.0;
  const double half_life = history_rules(old, data.added).half_life_seconds;
  if (half_life == 0.0) return {};
  const auto newest_of = [&](const RawRatings& raw, const std::string& name) {
    std::optional<double> newest;
    std::vector<float> weights;
    if (std::ranges::all_of(raw.times, data::is_missing_time)) {
      log.warn(name +
               ": there are no timestamps, so these interactions count as the newest ones; add a time column for "
               "model.half_life");
    } else if (const data::Outliers late = data::weigh_histories_by_age(raw, half_life, weights, &newest);
               late.count > 0) {
      log.warn(fmt::format("{}: {}; ages are measured from that time", name, late.describe()));
    }
    return newest;
  };
  const std::optional<double> added = newest_of(data.added, data.name);
  const std::optional<double> earlier = old.seen ? old.reference_time : newest_of(*data.history, "history");
  if (old.seen && !earlier && added) {
    log.warn(
        "the model does not record the time of its weights, so its interactions age only from this update on; train it "
        "again for exact weights");
  }
  if (!earlier || !added) return {earlier ? earlier : added};
  const double gap = (*added - *earlier) / half_life;
  const std::string fact = fmt::format("the newest timestamp is {:.0f} half-lives {} that of the model", std::fabs(gap),
                                       gap > 0.0 ? "after" : "before");
  if (gap > kLargestGap) {
    throw Error(
        ErrorCode::kBadInput,
        fact + ", which would forget all earlier interactions; correct the timestamps, or train the model again",
        data.name);
  }
  if (std::fabs(gap) > kNoticeableGap)
    log.warn(
        fmt::format("{}: {}, so the older interactions have almost no weight; check the timestamps", data.name, fact));
  const auto faded = static_cast<float>(std::exp2(-std::fabs(gap)));
  return gap > 0.0 ? Aging{added, faded, 1.0F} : Aging{earlier, 1.0F, faded};
}

std::shared_ptr<const std::vector<double>> updated_times(const Model& old, const Model& model,
                                                         const CompressedRows& all, const UpdateData& data,
                                                         ThreadPool& pool, const Log& log) {
  const Adjustments& adjustments = adjustments_of(old);
  if (!old.adjustments &&
      (json_text(old.config_json, "/model/trend") > "" || json_number(old.config_json, "/model/recency") > 0.0))
    log.warn(
        "the trend and recency are not updated, because an earlier version has rewritten this model; train it again");
  if (!adjustments.uses_times()) return nullptr;
  std::vector<double> seconds(all.entries(), data::kUndated);
  const auto note = [&](const RawRatings& raw, double undated) {
    for (const auto& [user, item, time] :
         data::dated_pairs(raw, model.user_ids, model.item_ids, history_rules(old, raw), undated, pool))
      data::note_time(all, user, item, time, seconds);
  };
  if (old.seen && adjustments.seconds) {
    const CompressedRows& before = old.seen->trained.rows;
    stream_rows(before, [&](RowRange users) {
      for (RowIndex user = users.begin; user < users.end; ++user) {
        for (EntryIndex e = before.offsets[user]; e < before.offsets[user + 1]; ++e)
          data::note_time(all, user, before.columns[e], (*adjustments.seconds)[e], seconds);
      }
      drop_file_pages(std::as_bytes(*adjustments.seconds));
    });
  } else if (data.history->times.empty()) {
    throw Error(ErrorCode::kBadInput,
                "model.trend and model.recency need the times of the earlier interactions; add a time column",
                "history");
  } else {
    note(*data.history, data::kUndated);
  }
  const double newest = data::newest_time(seconds);
  const std::vector<double> added = data::seconds_of(data.added.times);
  if (added.empty() || std::ranges::min(added) <= data::kUndated) {
    log.warn(data.name +
             ": interactions without a timestamp count as the newest ones; add their times for model.trend and "
             "model.recency");
  } else if (const double oldest = data::start_of_latest(seconds, 1.0);
             std::ranges::max(added) < oldest || std::ranges::min(added) > 2.0 * newest - oldest) {
    log.warn(data.name + ": the timestamps are far from those of the model; check that they have the same unit");
  }
  note(data.added, std::max(newest, data::newest_time(added)) + 1.0);
  return std::make_shared<const std::vector<double>>(std::move(seconds));
}

}  // namespace concerto
