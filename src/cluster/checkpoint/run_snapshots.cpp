// Taking snapshots (see run_snapshots.hpp). How a run begins with them is in run_snapshots_start.cpp, how they
// follow its members in run_snapshots_terms.cpp.
#include "cluster/checkpoint/run_snapshots.hpp"

#include <algorithm>
#include <cstddef>
#include <span>
#include <thread>
#include <utility>

namespace concerto {

RunSnapshots::RunSnapshots(const Config& config, const TrainOptions& options, const Dataset& train, bool resumes,
                           ThreadPool& pool, const Log& log, Rank rank, const AuditSink& audit)
    : config_(config),
      options_(options),
      train_(train),
      resumes_(resumes),
      pool_(pool),
      log_(log),
      finishing_{AtRestKey::held_or_read(config.security.at_rest_key),
                 [audit](const Snapshot& snapshot) {
                   if (audit) audit({"snapshot", "train", snapshot.path.string()});
                 }},
      interval_(parse_snapshot_interval(config.output.snapshot_every)),
      rank_(rank),
      path_(config.output.snapshots) {}

bool RunSnapshots::is_busy() const {
  return std::ranges::any_of(terms_, [](const Term& term) { return term.writer && term.writer->is_busy(); });
}

void RunSnapshots::count_from(std::uint64_t turn) {
  last_turn_ = turn;
  last_time_ = std::chrono::steady_clock::now();
}

bool RunSnapshots::is_due(std::uint32_t epoch) const {
  const std::uint64_t last = last_turn_ / 2;
  if (interval_.epochs > 0) return epoch / interval_.epochs > last / interval_.epochs;
  return epoch > last &&
         std::chrono::steady_clock::now() - last_time_ >= std::chrono::duration<double>(interval_.seconds);
}

StateWish RunSnapshots::wish(std::uint32_t epoch) {
  if (interval_.epochs > 0 && epoch % interval_.epochs == 0) {
    const auto end = std::chrono::steady_clock::now() + std::chrono::milliseconds(config_.cluster.stalled_after_ms / 3);
    while (is_busy() && std::chrono::steady_clock::now() < end)
      std::this_thread::sleep_for(std::chrono::milliseconds(1));
  }
  return {place_ == 0 && is_due(epoch), is_busy()};
}

RunSnapshots::Taken& RunSnapshots::begin_turn(std::uint64_t turn, const TrainingCourse& course) {
  count_from(turn);
  if (place_ == 0) ++begun_;
  Taken& taken = taken_.emplace(Taken{turn, {}, {}});
  if (place_ == 0)
    taken.head = {course.epoch, ranks_, origin_.data, config_to_json(config_), encode_course(course), {}};
  return taken;
}

void RunSnapshots::take(const StateView& state) {
  const std::uint32_t epoch = state.course.epoch;
  if (turn_of(epoch, true) <= last_turn_) return;
  if (ranks_ == 1 && is_busy()) wait();  // rather than hold two copies
  Taken& taken = begin_turn(turn_of(epoch, true), state.course);
  for (const StateArray& array : state.arrays) {
    taken.head.tables.push_back({array.name, array.rows, array.width});
    const auto copy = [&](RowRange rows) {
      taken.part.add({array.name, rows, formed_, epoch, epoch}, array.width, array.data + rows.begin * array.stride,
                     array.stride);
    };
    if (do_all_write_) {
      for (const RowRange rows : owned_rows(plan_.of(array.side), place_)) copy(rows);
    } else if (state.are_users_apart && array.side == Side::kUsers) {
      gather_.tables.push_back(taken.head.tables.back());
      for (const RowRange rows : owned_rows(plan_.users, place_)) {
        for (RowIndex r = rows.begin; r < rows.end; ++r) {
          const float* const row = array.data + r * array.stride;
          gather_.mine.insert(gather_.mine.end(), row, row + array.width);
        }
      }
    } else if (place_ == 0) {
      copy({0, array.rows});
    }
  }
  if (!do_all_write_ && place_ != 0) taken_.reset();
  // Only the snapshot of a stop finds the writer busy. It is left to wait(), where nobody is taken for stalled.
  if (gather_.tables.empty() && !is_busy()) hand_over();
}

std::optional<PartialGather> RunSnapshots::gathering() {
  if (gather_.tables.empty()) return std::nullopt;
  std::size_t width = 0;
  for (const SnapshotTable& table : gather_.tables) width += table.width;
  const TableShards& users = plan_.users;
  std::vector<std::size_t> sizes(ranks_);
  for (std::size_t b = 0; b < users.blocks.size(); ++b)
    sizes[users.owners[b]] += users.blocks[b].size() * width * sizeof(float);
  if (place_ == 0) gather_.all.resize(users.rows * width);
  return PartialGather{std::as_bytes(std::span(gather_.mine)), std::as_writable_bytes(std::span(gather_.all)),
                       std::move(sizes)};
}

void RunSnapshots::gathered() {
  const Gather gather = std::exchange(gather_, {});
  if (place_ != 0 || !taken_) return;
  Taken& taken = *taken_;
  const std::uint32_t epoch = taken.head.epoch;
  const float* next = gather.all.data();
  for (Rank owner = 0; owner < ranks_; ++owner) {
    for (const SnapshotTable& table : gather.tables) {
      for (const RowRange rows : owned_rows(plan_.users, owner)) {
        taken.part.add({table.name, rows, formed_, epoch, epoch}, table.width, next, table.width);
        next += std::size_t{rows.size()} * table.width;
      }
    }
  }
  if (!is_busy()) hand_over();
}

void RunSnapshots::write_blocks(const TrainingCourse& course, std::vector<SnapshotTable> tables, SnapshotPart part) {
  Taken& taken = begin_turn(turn_of(course.epoch, false), course);
  taken.head.tables = std::move(tables);
  taken.part = std::move(part);
  hand_over();
}

void RunSnapshots::hand_over() {
  std::optional<Taken> taken = std::exchange(taken_, std::nullopt);
  std::optional<SnapshotWriter>& writer = terms_.back().writer;
  if (!taken || !writer) return;
  taken->part.key = finishing_.key;
  writer->write(taken->turn, std::move(taken->part));
  if (place_ == 0) writer->finish(taken->turn, std::move(taken->head), do_all_write_ ? ranks_ : 1);
}

void RunSnapshots::wait() {
  hand_over();
  for (Term& term : terms_) {
    if (term.writer) term.writer->wait();
  }
}

}  // namespace concerto
