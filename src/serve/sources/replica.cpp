// Implements `Replica`. A published `Copy` is immutable. Each poll of the workers or fetch of item factors creates a
// new one, which shares the unchanged factors with its predecessor.
#include "serve/sources/replica.hpp"

#include <algorithm>
#include <cstring>
#include <limits>
#include <map>
#include <numeric>
#include <utility>

#include <fmt/format.h>

#include "serve/sources/job_layout.hpp"

namespace concerto::serve {
namespace {

using ReadClock = std::chrono::steady_clock;

/// These timeouts limit how long an unresponsive worker can delay a reader.
constexpr std::chrono::milliseconds kSurveyLimit{1'000};
constexpr std::chrono::milliseconds kFetchLimit{4'000};
constexpr std::chrono::milliseconds kEventualLimit{250};
constexpr std::chrono::milliseconds kDescriptionLimit{60'000};
constexpr std::size_t kMaxConcurrentFetches = 16;

Deadline capped_deadline(std::chrono::milliseconds limit, Deadline deadline) {
  return std::min(deadline, ReadClock::now() + limit);
}

Refusal factors_unavailable() {
  return {503, "unavailable",
          "some of the requested factors are unavailable: a worker was lost, blocks are moving between workers, "
          "training has not started or has finished, or this server no longer has access to the job"};
}

std::uint32_t epochs_behind(const BlockStamp& held, const BlockStamp& newest) {
  if (held.start < newest.start) return newest.epoch + 1;  // The run was rolled back.
  return held.is_before(newest) ? newest.epoch - std::min(newest.epoch, held.epoch) : 0;
}

bool satisfies_level(const BlockStamp& held, const BlockStamp& newest, const ReadLevel& level) {
  if (held.start == 0 || !held.is_before(newest)) return held.start != 0;
  return level.kind == ReadLevel::Kind::kBounded && held.start == newest.start &&
         epochs_behind(held, newest) <= level.max_lag;
}

/// Decodes the factors in a response. Returns nullopt unless it has `rows` rows of the block `least.block`, at the
/// version `least.stamp` or a later one.
std::optional<FactorTable> decode_answer_rows(const ReadResponse& answer, const JobLayout& layout, std::size_t rows,
                                              const OwnedBlock& least) {
  FactorTable table(layout.catalog->shape(rows));
  const std::size_t factor_bytes = table.rank() * sizeof(float);
  const std::size_t row_bytes = factor_bytes + (table.shape().biases ? sizeof(float) : 0);
  if (!answer.is_served || answer.layout != layout.digest || answer.bytes.size() != rows * row_bytes ||
      answer.blocks.size() != 1 || answer.blocks.front().block != least.block ||
      answer.blocks.front().stamp.is_before(least.stamp)) {
    return std::nullopt;
  }
  for (RowIndex row = 0; row < table.rows(); ++row) {
    const std::byte* const from = answer.bytes.data() + row * row_bytes;
    std::memcpy(table.row(row).data(), from, factor_bytes);
    if (table.shape().biases) std::memcpy(&table.biases()[row], from + factor_bytes, sizeof(float));
  }
  return table;
}

template <class Row>
void sort_and_drop_repeats(std::vector<Row>& rows) {
  std::ranges::sort(rows);
  rows.erase(std::unique(rows.begin(), rows.end()), rows.end());
}

}  // namespace

struct Replica::Copy {
  /// The owner of a block, and the newest version of the block that any owner has reported.
  struct BlockOwner {
    Rank rank = kNoRank;
    BlockStamp stamp{};
    std::uint64_t survey = 0;  ///< The number of the last poll of the workers in which this owner reported the block.
  };
  struct CachedUnit {
    std::shared_ptr<const Segment> segment;
    BlockStamp stamp;
  };
  std::shared_ptr<const JobLayout> layout;
  std::vector<BlockOwner> claims{};  ///< One for each block.
  std::vector<CachedUnit> items{};   ///< The item factors, with one element for each of `JobLayout::units`.
  std::uint64_t survey = 0;
  /// The start of the last poll of the workers in which every block had an owner.
  std::optional<ReadClock::time_point> last_full_survey{};

  [[nodiscard]] const BlockOwner& owner_of_unit(std::size_t unit) const { return claims[layout->units[unit].block]; }
  [[nodiscard]] bool has_owner(std::uint32_t block) const { return claims[block].survey == survey; }
  [[nodiscard]] bool has_all_owners() const {
    return std::ranges::all_of(claims, [this](const BlockOwner& claim) { return claim.survey == survey; });
  }
  [[nodiscard]] bool is_complete() const {
    return last_full_survey &&
           std::ranges::all_of(items, [](const CachedUnit& held) { return held.segment != nullptr; });
  }
};

/// The user rows that a query reads, and the indices in `JobLayout::units` of the items that it reads.
struct Replica::RequiredRows {
  RequiredRows(const Query& query, const JobLayout& layout) {
    const auto add_user = [&](const std::string& id) {
      if (const auto row = layout.catalog->find(Side::kUsers, id)) users.push_back(*row);
    };
    const auto add_item = [&](const std::string& id) {
      if (const auto row = layout.catalog->find(Side::kItems, id)) units.push_back(layout.unit_of_item(*row));
    };
    if (query.kind == Query::Kind::kAudience)
      throw Refusal(422, "invalid", "/audience reads all users, so it needs a saved model or at=CHECKPOINT");
    bool reads_all = query.kind != Query::Kind::kScore && query.kind != Query::Kind::kFactors;
    std::ranges::for_each(query.users, add_user);
    std::ranges::for_each(query.items, add_item);
    for (const Subquery& ask : query.subqueries) {
      if (ask.id && !ask.history && query.kind != Query::Kind::kSimilar) add_user(*ask.id);
      if (ask.items) std::ranges::for_each(*ask.items, add_item);
      reads_all = reads_all || ask.history || ask.recent;
    }
    if (reads_all) {
      units.resize(layout.units.size());
      std::iota(units.begin(), units.end(), std::size_t{0});
    }
    sort_and_drop_repeats(users);
    sort_and_drop_repeats(units);
  }
  std::vector<RowIndex> users;
  std::vector<std::size_t> units;
};

struct Replica::UserRows {
  std::map<RowIndex, FetchedUser> held;
  std::vector<RowIndex> wanted;  ///< The users to fetch, because they are not cached or are too stale.
};

class Replica::CopyView final : public View {
 public:
  CopyView(std::shared_ptr<const Copy> copy, std::map<RowIndex, FetchedUser> users)
      : copy_(std::move(copy)), users_(std::move(users)) {}

  [[nodiscard]] const Catalog& catalog() const noexcept override { return *copy_->layout->catalog; }
  [[nodiscard]] FactorTable factors(Side side, std::span<const RowIndex> rows) const override {
    FactorTable table(catalog().shape(rows.size()));
    for (RowIndex place = 0; place < table.rows(); ++place) {
      if (side == Side::kUsers) {
        copy_factors(users_.at(rows[place]).factors, 0, table, place);
        continue;
      }
      const Segment& segment = *copy_->items[copy_->layout->unit_of_item(rows[place])].segment;
      copy_factors(segment.factors(), segment.index_of(rows[place]).value(), table, place);
    }
    return table;
  }
  void for_each_segment(const std::function<void(const Segment&)>& visit) const override {
    for (const Copy::CachedUnit& held : copy_->items) visit(*held.segment);
  }

 private:
  std::shared_ptr<const Copy> copy_;
  std::map<RowIndex, FetchedUser> users_;
};

Replica::Replica(ReaderLinks& links, ReplicaOptions options) : links_(links), options_(std::move(options)) {}

std::shared_ptr<const Replica::Copy> Replica::complete_copy() const {
  const std::scoped_lock lock(mutex_);
  return ready_;
}

std::shared_ptr<const JobLayout> Replica::fetch_layout(Rank rank, std::uint64_t layout) {
  std::vector<std::byte> bytes;
  for (std::uint64_t total = 1; bytes.size() < total;) {
    const ReadRequest question{.kind = ReadRequest::Kind::kDescription, .layout = layout, .offset = bytes.size()};
    const ReadResponse answer = links_.ask({{rank, question}}, ReadClock::now() + kDescriptionLimit).front();
    if (!answer.is_served || answer.bytes.empty()) throw factors_unavailable();
    total = answer.total;
    bytes.insert(bytes.end(), answer.bytes.begin(), answer.bytes.end());
  }
  return std::make_shared<const JobLayout>(layout, parse_description(bytes), options_.cache_bytes, options_.rules,
                                           options_.log);
}

void Replica::poll_block_versions(Deadline deadline) {
  const std::uint64_t number = ++surveys_;
  const ReadClock::time_point began = ReadClock::now();
  std::vector<WorkerRequest> questions;
  for (const Rank rank : links_.ranks()) questions.push_back({rank});
  const std::vector<ReadResponse> answers = links_.ask(questions, capped_deadline(kSurveyLimit, deadline));
  const auto start_of = [](const ReadResponse& one) {
    return one.is_served && !one.blocks.empty() ? one.blocks.front().stamp.start : 0;
  };
  const auto latest = std::ranges::max_element(answers, {}, start_of);
  const std::uint32_t start = latest != answers.end() ? start_of(*latest) : 0;
  if (!newest_ && start == 0) throw factors_unavailable();
  Copy next = newest_ ? *newest_ : Copy{};
  const bool is_other_layout = start > 0 && (!next.layout || next.layout->digest != latest->layout);
  const bool is_retry_due = retry_rules_at_ && began >= *retry_rules_at_;
  if (start > 0 && (are_rules_stale_.exchange(false) || is_retry_due || is_other_layout)) {
    std::string trouble;
    try {
      next = {fetch_layout(questions[latest - answers.begin()].rank, latest->layout)};
    } catch (const Refusal&) {
      are_rules_stale_ = true;
      throw;
    } catch (const Error& error) {
      if (is_other_layout) throw;
      trouble = fmt::format("still using the previous exclusions: {}", error.what());
      if (trouble != rules_error_) options_.log.warn(trouble);
    }
    retry_rules_at_ = trouble.empty() ? std::nullopt : std::optional(began + std::chrono::seconds(10));
    const std::scoped_lock lock(mutex_);
    rules_error_ = std::move(trouble);
    next.claims.resize(next.layout->blocks);
    next.items.resize(next.layout->units.size());
  }
  next.survey = number;
  for (std::size_t k = 0; k < answers.size(); ++k) {
    if (start == 0 || start_of(answers[k]) != start || answers[k].layout != next.layout->digest) continue;
    for (const auto& [block, stamp] : answers[k].blocks) {
      // A worker that reports an older version than the known one has lost the block and does not know it yet.
      if (block < next.claims.size() && !stamp.is_before(next.claims[block].stamp))
        next.claims[block] = {questions[k].rank, stamp, number};
    }
  }
  if (next.has_all_owners()) next.last_full_survey = began;
  newest_ = std::make_shared<const Copy>(std::move(next));
}

bool Replica::fetch_units(Copy& copy, std::span<const std::size_t> units, Deadline deadline) {
  const JobLayout& layout = *copy.layout;
  for (std::size_t first = 0; first < units.size(); first += kMaxConcurrentFetches) {
    const auto some = units.subspan(first, std::min(kMaxConcurrentFetches, units.size() - first));
    std::vector<WorkerRequest> questions;
    for (const std::size_t unit : some) {
      const auto& [block, rows] = layout.units[unit];
      questions.push_back({copy.claims[block].rank, {ReadRequest::Kind::kRows, layout.digest, block, 0, rows}});
    }
    const std::vector<ReadResponse> answers = links_.ask(std::move(questions), capped_deadline(kFetchLimit, deadline));
    bool has_all = true;
    for (std::size_t k = 0; k < some.size(); ++k) {
      const auto& [block, rows] = layout.units[some[k]];
      auto factors = decode_answer_rows(answers[k], layout, rows.size(), {block, copy.claims[block].stamp});
      has_all = has_all && factors;
      if (!factors) continue;
      copy.items[some[k]] = {std::make_shared<const Segment>(rows, *std::move(factors), *layout.catalog),
                             answers[k].blocks.front().stamp};
      ++loads_;
    }
    if (!has_all) return false;
  }
  return true;
}

std::shared_ptr<const Replica::Copy> Replica::sync_items(const Query& query, Deadline deadline) {
  const std::uint64_t before = surveys_;
  const std::unique_lock turn(update_mutex_, std::chrono::system_clock::now() + (deadline - ReadClock::now()));
  if (!turn) throw Refusal(503, "loading", "the job's item factors are still being fetched; retry later");
  if (!newest_ || newest_->survey <= before) poll_block_versions(deadline);
  std::vector<std::size_t> stale;
  bool has_all = true;
  for (const std::size_t unit : RequiredRows(query, *newest_->layout).units) {
    const bool has_owner = newest_->has_owner(newest_->layout->units[unit].block);
    has_all = has_all && has_owner;
    if (has_owner && !satisfies_level(newest_->items[unit].stamp, newest_->owner_of_unit(unit).stamp, query.level))
      stale.push_back(unit);
  }
  if (!stale.empty()) {
    Copy next = *newest_;
    has_all = fetch_units(next, stale, deadline) && has_all;
    newest_ = std::make_shared<const Copy>(std::move(next));
  }
  if (newest_->is_complete()) {
    const std::scoped_lock lock(mutex_);
    ready_ = newest_;
  }
  if (!has_all) throw factors_unavailable();
  return newest_;
}

void Replica::refresh(Deadline deadline) {
  if (!sync_items({.level = {ReadLevel::Kind::kStrong}}, deadline)->has_all_owners()) throw factors_unavailable();
}

void Replica::poll_owners(Deadline deadline) {
  (void)sync_items({Query::Kind::kFactors}, deadline);
}

Replica::UserRows Replica::cached_users(const Copy& copy, const RequiredRows& needs, const ReadLevel& level) const {
  UserRows users;
  for (const RowIndex user : needs.users) {
    const std::uint32_t block = copy.layout->block_of_user(user);
    const bool is_eventual = level.kind == ReadLevel::Kind::kEventual;
    if (!is_eventual && !copy.has_owner(block)) throw factors_unavailable();
    std::optional<FetchedUser> cached = copy.layout->users.find(Side::kUsers, user);
    const bool is_good =
        cached && (satisfies_level(cached->stamp, copy.claims[block].stamp, level) ||
                   (is_eventual && (!copy.has_owner(block) || ReadClock::now() - cached->fetched < options_.user_ttl)));
    if (!is_good) users.wanted.push_back(user);
    if (is_good || (cached && is_eventual)) users.held.emplace(user, *std::move(cached));
  }
  return users;
}

void Replica::fetch_users(const Copy& copy, UserRows& users, Deadline deadline) {
  const JobLayout& layout = *copy.layout;
  std::map<std::uint32_t, std::vector<RowIndex>> by_block;
  for (const RowIndex user : users.wanted) by_block[layout.block_of_user(user)].push_back(user);
  std::vector<WorkerRequest> all;
  for (const auto& [block, rows] : by_block) {
    if (!copy.has_owner(block)) continue;  // Do not wait for an owner that did not report the block in the last poll.
    for (std::size_t k = 0; k < rows.size(); ++k) {
      if (k % layout.max_rows_per_fetch() == 0)
        all.push_back({copy.claims[block].rank, {ReadRequest::Kind::kRows, layout.digest, block}});
      all.back().question.rows.push_back(rows[k]);
    }
  }
  for (std::size_t first = 0; first < all.size(); first += kMaxConcurrentFetches) {
    const auto some = std::span(all).subspan(first, std::min(kMaxConcurrentFetches, all.size() - first));
    const std::vector<ReadResponse> answers =
        links_.ask({some.begin(), some.end()}, capped_deadline(kFetchLimit, deadline));
    for (std::size_t k = 0; k < some.size(); ++k) {
      const ReadRequest& asked = some[k].question;
      const auto factors =
          decode_answer_rows(answers[k], layout, asked.rows.size(), {asked.block, copy.claims[asked.block].stamp});
      for (RowIndex place = 0; factors && place < factors->rows(); ++place) {
        FetchedUser user{FactorTable(layout.catalog->shape(1)), answers[k].blocks.front().stamp, ReadClock::now()};
        copy_factors(*factors, place, user.factors, 0);
        layout.users.put(Side::kUsers, asked.rows[place], user);
        users.held.insert_or_assign(asked.rows[place], std::move(user));
      }
    }
  }
}

Reading Replica::make_reading(std::shared_ptr<const Copy> copy, const RequiredRows& needs, UserRows users) {
  counts_.misses += users.wanted.size();
  counts_.hits += needs.users.size() - users.wanted.size();
  if (users.held.size() < needs.users.size()) throw factors_unavailable();
  const ReadClock::time_point now = ReadClock::now();
  Reading reading{nullptr, "", 0, std::chrono::duration<double>(now - copy->last_full_survey.value_or(now)).count()};
  std::optional<std::uint32_t> oldest;
  const auto count = [&](const BlockStamp& held, const Copy::BlockOwner& claim) {
    oldest = std::min(oldest.value_or(held.epoch), held.epoch);
    reading.lag = std::max(reading.lag, epochs_behind(held, claim.stamp));
  };
  for (const std::size_t unit : needs.units) count(copy->items[unit].stamp, copy->owner_of_unit(unit));
  for (const auto& [row, user] : users.held) count(user.stamp, copy->claims[copy->layout->block_of_user(row)]);
  for (std::size_t unit = 0; !oldest && unit < copy->items.size(); ++unit) oldest = copy->items[unit].stamp.epoch;
  reading.version = fmt::format("epoch-{}", oldest.value_or(0));
  reading.view = std::make_shared<const CopyView>(std::move(copy), std::move(users.held));
  return reading;
}

std::optional<Reading> Replica::try_read(const Query& query) {
  if (query.level.kind != ReadLevel::Kind::kEventual) return std::nullopt;
  std::shared_ptr<const Copy> copy = complete_copy();
  if (!copy)
    throw Refusal(503, "starting",
                  "some workers of the job have not offered their factors yet; they do so at the end of an epoch");
  const RequiredRows needs(query, *copy->layout);
  UserRows users = cached_users(*copy, needs, query.level);
  if (!users.wanted.empty()) return std::nullopt;
  return make_reading(std::move(copy), needs, std::move(users));
}

Reading Replica::read(const Query& query, Deadline deadline) {
  const bool is_eventual = query.level.kind == ReadLevel::Kind::kEventual;
  std::shared_ptr<const Copy> copy = is_eventual ? complete_copy() : sync_items(query, deadline);
  if (!copy) throw factors_unavailable();
  const RequiredRows needs(query, *copy->layout);
  UserRows users = cached_users(*copy, needs, query.level);
  const bool can_do_without = users.held.size() == needs.users.size();
  fetch_users(*copy, users, can_do_without ? capped_deadline(kEventualLimit, deadline) : deadline);
  Reading reading = make_reading(std::move(copy), needs, std::move(users));
  if (!is_eventual) reading.age_seconds = 0.0;
  return reading;
}

std::optional<Replica::JobInfo> Replica::job_info() const {
  const std::shared_ptr<const Copy> copy = complete_copy();
  return copy ? std::optional(JobInfo{copy->layout->catalog, copy->layout->snapshots, copy->layout->data})
              : std::nullopt;
}

SourceStatus Replica::status() const {
  SourceStatus status{"", "", loads_, 0, counts_.hits, counts_.misses};
  const std::shared_ptr<const Copy> copy = complete_copy();
  if (!copy) return status;
  std::uint32_t oldest = std::numeric_limits<std::uint32_t>::max();
  for (const Copy::CachedUnit& held : copy->items) oldest = std::min(oldest, held.stamp.epoch);
  status.epoch = oldest;
  const std::scoped_lock lock(mutex_);
  status.error = rules_error_;
  status.version = fmt::format("epoch-{}", oldest);
  return status;
}

}  // namespace concerto::serve
