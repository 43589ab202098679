// Implements the requests and replies of block_snapshots.hpp. A request consists of `Roster::formed`, an epoch and a
// subject, which is a block id or one of the constants below. The reply repeats these fields. For a block, it adds the
// block's version (term and serial), clock and state.
#include "cluster/checkpoint/block_snapshots.hpp"

#include <algorithm>
#include <iterator>
#include <limits>
#include <string>
#include <utility>

#include "base/codec/little_endian.hpp"
#include "train/convergence.hpp"

namespace concerto {
namespace {

/// A special block id in a request. It asks a worker to write its own blocks, whose ids follow. The worker replies once
/// it has written them.
constexpr BlockId kOwnBlocksWritten = std::numeric_limits<BlockId>::max();
/// A special block id in a request. It asks whether a worker can access the checkpoint folder, whose path follows. The
/// reply is one byte.
constexpr BlockId kSeesFolder = kOwnBlocksWritten - 1;

constexpr Tick kRepeatShortQuestion{20};
constexpr Tick kRepeatQuestionForBlock{5'000};

}  // namespace

BlockSnapshots::BlockSnapshots(const Setup& setup) : setup_(setup), round_(kRepeatShortQuestion) {}

void BlockSnapshots::apply_roster(const Roster& roster) {
  if (std::exchange(formed_, roster.formed) == roster.formed) return;
  members_ = roster.ranks();
  epoch_ = members_without_folder_ = 0;
  part_ = {};
  round_ = SnapshotRound(kRepeatShortQuestion);
  setup_.snapshots.apply_roster(roster);
  if (!is_first_member()) return;
  if (!setup_.snapshots.are_writers_known()) ask_all(kSeesFolder);
  if (round_.is_over()) finish_choosing_writers();
}

void BlockSnapshots::ask_all(std::uint32_t subject) {
  for (const Rank peer : members_) {
    if (peer != setup_.rank) round_.add({peer, epoch_, subject});
  }
}

void BlockSnapshots::finish_choosing_writers() {
  if (!setup_.snapshots.are_writers_known()) setup_.snapshots.choose_writers(members_without_folder_);
  if (!setup_.snapshots.all_workers_write()) round_ = SnapshotRound(kRepeatQuestionForBlock);
}

void BlockSnapshots::tick(Tick now, const AsynchronousNode& node, const Send& send) {
  if (!is_first_member()) return;
  if (round_.is_over() && std::exchange(checked_at_, now) != now) begin_if_due(node);
  for (const auto& [peer, epoch, subject] : round_.due(now)) {
    std::vector<std::byte> message;
    append_numbers(message, formed_, epoch, subject);
    if (subject == kSeesFolder) append_array(message, setup_.snapshots.folder());
    for (BlockId b = 0; subject == kOwnBlocksWritten && b < owners_.size(); ++b) {
      if (owners_[b] == peer) append_numbers(message, b);
    }
    send(peer, std::move(message));
  }
}

void BlockSnapshots::begin_if_due(const AsynchronousNode& node) {
  // Wait during a level change, because block clocks may include skipped sweeps that are not known here yet.
  if (node.is_holding()) return;
  const auto& blocks = setup_.plan.blocks;
  const Replicator& replicator = node.replicator();
  SweepClock clock = std::numeric_limits<SweepClock>::max();
  for (BlockId b = 0; b < blocks.size(); ++b) {
    if (blocks[b].is_read_by_all) clock = std::min(clock, replicator.clock(b));
  }
  const SweepClock despite_misses = clock > 0 && node.position().missed > 0 ? node.position().completed : 0;
  const std::uint32_t reached = setup_.epochs_before + std::max(node.epoch_of(clock), despite_misses);
  const std::uint32_t epoch = setup_.history.epoch_of_snapshot(reached);
  // The last epoch's checkpoint is taken later, once the replicas have settled.
  if (reached >= setup_.options.epochs || !setup_.snapshots.is_due(epoch) || setup_.snapshots.is_busy()) return;
  epoch_ = epoch;
  owners_.clear();
  const bool is_alone = !setup_.snapshots.all_workers_write();
  for (BlockId b = 0; b < blocks.size(); ++b) {
    owners_.push_back(replicator.owner(b));
    if (replicator.owns(b) || (is_alone && blocks[b].is_read_by_all)) {
      copy_local_block(b, node);
    } else if (is_alone) {
      round_.add({replicator.owner(b), epoch, b});
    }
  }
  if (round_.is_over()) write();
  if (!is_alone) ask_all(kOwnBlocksWritten);
}

bool BlockSnapshots::receive(Rank peer, std::span<const std::byte> message, const AsynchronousNode& node,
                             const Send& send) {
  LittleEndianReader in(message);
  const auto formed = in.number<std::uint32_t>();
  const auto epoch = in.number<std::uint32_t>();
  const auto subject = in.number<BlockId>();
  if (!in.ok() || (subject < kSeesFolder && subject >= setup_.plan.blocks.size())) return false;
  if (formed != formed_) return true;
  if (is_first_member()) return handle_answer({peer, epoch, subject}, in);
  if (peer != members_.front()) return false;
  if (subject == kSeesFolder) {
    const bool sees = setup_.snapshots.try_access_folder(std::string(in.text(in.rest().size())));
    std::vector<std::byte> reply;
    append_numbers(reply, formed_, epoch, subject, static_cast<std::uint8_t>(sees));
    send(peer, std::move(reply));
    return true;
  }
  const auto own = in.array<BlockId>(subject == kOwnBlocksWritten ? in.rest().size() / sizeof(BlockId) : 0);
  const auto is_unknown = [this](BlockId b) { return b >= setup_.plan.blocks.size(); };
  if (!in.rest().empty() || std::ranges::any_of(own, is_unknown)) return false;
  answer_request(epoch, subject, own, node, send);
  return true;
}

bool BlockSnapshots::handle_answer(const SnapshotRound::Question& question, LittleEndianReader& in) {
  const BlockId subject = question.subject;
  const bool is_of_block = subject < kSeesFolder;
  const bool is_blind = subject == kSeesFolder && in.number<std::uint8_t>() == 0;
  Version version;
  SweepClock clock = 0;
  std::vector<float> state;
  if (is_of_block) {
    in.read(version.term, version.serial, clock);
    state = in.array<float>(setup_.trainer.stored_rows(subject).size());
  }
  if (!in.ok() || !in.rest().empty()) return false;
  if (!round_.answered(question)) return true;
  if (is_of_block) {
    setup_.snapshots.spill_blocks(epoch_, part_);
    add_to_part(subject, version, clock, state);
    if (round_.is_over()) write();
  } else if (subject == kSeesFolder) {
    if (is_blind) ++members_without_folder_;
    if (round_.is_over()) finish_choosing_writers();
  }
  return true;
}

void BlockSnapshots::answer_request(std::uint32_t epoch, BlockId subject, std::span<const BlockId> own,
                                    const AsynchronousNode& node, const Send& send) {
  if (setup_.snapshots.is_busy()) return;
  if (subject == kOwnBlocksWritten && epoch > epoch_) {
    epoch_ = epoch;
    for (const BlockId b : own) copy_local_block(b, node);
    write();
    return;
  }
  std::vector<std::byte> message;
  append_numbers(message, formed_, epoch, subject);
  if (subject != kOwnBlocksWritten) {
    const Version version = node.replicator().version(subject);
    append_numbers(message, version.term, version.serial, node.epoch_of(node.replicator().clock(subject)));
    append_array(message, setup_.trainer.stored_rows(subject));
  }
  send(members_.front(), std::move(message));
}

std::vector<SnapshotTable> BlockSnapshots::snapshot_tables(Side side, RowIndex rows) const {
  const std::string name = side_name(side);
  std::vector<SnapshotTable> tables = {{name, rows, setup_.options.rank}};
  if (setup_.options.objective.biases) tables.push_back({name + ".biases", rows, 1});
  if (setup_.options.traits().has_row_rates) tables.push_back({name + ".rates", rows, 1});
  return tables;
}

void BlockSnapshots::add_to_part(BlockId block, const Version& version, SweepClock clock,
                                 std::span<const float> state) {
  const RowRange rows = setup_.plan.rows[block];
  if (rows.size() == 0) return;
  const float* first = state.data();
  for (const SnapshotTable& table : snapshot_tables(setup_.plan.blocks[block].table, rows.size())) {
    part_.add({table.name, rows, version.term, version.serial, setup_.epochs_before + clock}, table.width, first,
              state.size() / rows.size());
    first += table.width;
  }
}

void BlockSnapshots::copy_local_block(BlockId block, const AsynchronousNode& node) {
  const Replicator& replicator = node.replicator();
  add_to_part(block, replicator.version(block), node.epoch_of(replicator.clock(block)),
              setup_.trainer.stored_rows(block));
}

void BlockSnapshots::write() {
  TrainingCourse course = setup_.history.history_until(epoch_);
  drop_false_convergence(course.epochs, setup_.options.tolerance);
  course.is_unsettled = setup_.options.traits().solves_rows;
  std::vector<SnapshotTable> tables;
  for (const Side side : {Side::kUsers, Side::kItems}) {
    RowIndex rows = 0;
    for (BlockId b = 0; b < setup_.plan.blocks.size(); ++b) {
      if (setup_.plan.blocks[b].table == side) rows += setup_.plan.rows[b].size();
    }
    std::ranges::move(snapshot_tables(side, rows), std::back_inserter(tables));
  }
  setup_.snapshots.write_blocks(course, std::move(tables), std::exchange(part_, {}));
}

}  // namespace concerto
