// Disks of a simulated cluster: what they keep, what a node stores there and what its next life finds.
#include "sim/replication/disk.hpp"

#include <algorithm>
#include <cstring>
#include <utility>

#include <fmt/format.h>

#include "sim/replication/simulator_state.hpp"

namespace concerto::sim {

// ---- what a disk keeps ----

bool Disk::write(BlockId block, DiskRecord record) {
  Slot& slot = blocks_[block];
  const bool is_free = !slot.next;
  slot.next = std::move(record);
  slot.is_written = false;
  return is_free;
}

const DiskRecord& Disk::synced(BlockId block) {
  Slot& slot = blocks_[block];
  slot.durable = std::exchange(slot.next, std::nullopt);
  return *slot.durable;
}

void Disk::crash(Random& random) {
  ++life;
  for (Slot& slot : blocks_) {
    if (!slot.next || slot.next->is_torn) continue;
    const std::uint64_t fate = random.below(3);
    if (fate == 0 && slot.is_written) continue;
    if (fate == 1) {
      slot.next.reset();
      continue;
    }
    // The rest of it is as it was: nothing, or zeros.
    std::vector<std::byte>& bytes = slot.next->bytes;
    const std::vector<std::byte> whole = bytes;
    bytes.resize(random.below(bytes.size()));
    if (random.below(2) == 0) bytes.resize(whole.size());
    slot.next->is_torn = bytes != whole;
  }
}

std::vector<DiskRecord> Disk::found(BlockId block) {
  Slot& slot = blocks_[block];
  std::vector<DiskRecord> records;
  if (slot.durable) records.push_back(*slot.durable);
  if (slot.next) records.push_back(*slot.next);
  if (slot.next && !slot.next->is_torn) slot.durable = slot.next;
  slot.next.reset();
  return records;
}

const DiskRecord* Disk::newest(BlockId block) const {
  const Slot& slot = blocks_[block];
  return slot.next && !slot.next->is_torn ? &*slot.next : durable(block);
}

namespace {

std::uint64_t get(std::span<const std::byte>& bytes) {
  std::uint64_t number = 0;
  const std::size_t size = std::min(bytes.size(), sizeof number);
  std::memcpy(&number, bytes.data(), size);
  bytes = bytes.subspan(size);
  return number;
}

}  // namespace

std::vector<std::byte> bytes_of(const Contents& contents) {
  std::vector<std::uint64_t> numbers{contents.value, contents.sweep, contents.parts.size()};
  for (const Part& part : contents.parts) {
    for (const std::uint64_t number : {std::uint64_t{part.writer}, part.incarnation, part.last,
                                       static_cast<std::uint64_t>(part.sum), std::uint64_t{part.clock}}) {
      numbers.push_back(number);
    }
  }
  const auto bytes = std::as_bytes(std::span(numbers));
  return {bytes.begin(), bytes.end()};
}

Contents contents_of(std::span<const std::byte>& bytes) {
  Contents contents;
  contents.value = get(bytes);
  contents.sweep = static_cast<SweepClock>(get(bytes));
  for (std::uint64_t parts = get(bytes); parts > 0 && !bytes.empty(); --parts) {
    Part& part = contents.parts.emplace_back();
    part.writer = static_cast<Rank>(get(bytes));
    part.incarnation = get(bytes);
    part.last = get(bytes);
    part.sum = static_cast<std::int64_t>(get(bytes));
    part.clock = static_cast<SweepClock>(get(bytes));
  }
  return contents;
}

// ---- a node and its disk ----

void Simulation::store(Process& p, const ReplicaEffect& effect, const ReplicaEffects& all) {
  const BlockId b = effect.block;
  Disk& disk = *disks_[p.rank];
  if (disk.has_failed) return;
  std::vector<std::byte> state = bytes_of(p.state[b]);
  if (p.training) {
    const auto payload = p.training->trainer().payload(effect.message);
    state.insert(state.end(), payload.begin(), payload.end());
  }
  const auto frontier = std::span(all.frontiers).subspan(effect.frontier, scenario_.ranks);
  const Version& version = effect.message.version;
  if (!disk.write(b, {encode_stored(effect.message, frontier, state), version, p.state[b]})) {
    oracle_.fail(fmt::format("{} stores block {} while it is being stored", p.name(), b));
  }
  const auto in_life = [this, rank = p.rank, life = disk.life](auto what) {
    return [this, rank, life, what] {
      Disk& same = *disks_[rank];
      if (same.life == life && !same.has_failed) what(same);
    };
  };
  const Ticks written = now_ + draw(1, disk.speed().write);
  at(written, in_life([b](Disk& d) { d.written(b); }));
  at(written + draw(1, disk.speed().sync), in_life([this, b, rank = p.rank](Disk& d) {
       const Version durable = d.synced(b).version;
       const auto process = processes_[rank];
       in_process(now_, process, [this, process, b, durable](Process&) {
         log(fmt::format("{} has stored version {}.{} of block {}", process->name(), durable.term, durable.serial, b));
         act(process, nullptr, [&](AsynchronousEffects& out) { process->node.stored(b, durable, out); });
       });
     }));
}

void Simulation::restore(Process& p) {
  if (!disks_[p.rank]) return;
  for (BlockId b = 0; b < blocks_.size(); ++b) {
    for (const DiskRecord& record : disks_[p.rank]->found(b)) {
      const auto parsed = parse_stored(record.bytes);
      if (!parsed) {
        if (!record.is_torn) oracle_.fail(fmt::format("{} does not know its record of block {}", p.name(), b));
        continue;
      }
      const ReplicaMessage& put = parsed->message;
      if (!p.node.restored(b, put.version, put.clock, parsed->frontier)) continue;
      std::span<const std::byte> body = parsed->body;
      Contents contents = contents_of(body);
      oracle_.held(p.name(), b, p.held[b], put.version, contents);
      p.state[b] = std::move(contents);
      p.held[b] = put.version;
      if (!p.training) continue;
      ReplicaEffect install;
      install.kind = ReplicaEffectKind::kInstall;
      install.block = b;
      if (!p.training->trainer().perform(install, body)) {
        oracle_.fail(fmt::format("{} found bytes of another length as block {}", p.name(), b));
      }
    }
  }
}

void Simulation::fail_disk(Rank rank) {
  if (!disks_[rank] || disks_[rank]->has_failed) return;
  disks_[rank]->has_failed = true;
  const auto process = living(rank);
  if (!process) return;
  in_process(now_ + draw(1, 100), process, [this, process](Process& p) {
    p.has_disk = false;
    act(process, nullptr, [&](AsynchronousEffects& out) { process->node.disk_failed(out); });
  });
}

/// Under strong, what others work with is on its owner's disk: else something computed from it could outlive it. The
/// first version of a later term is one that others had before.
void Simulation::check_is_stored_first(const Process& p, const ReplicaMessage& put) {
  const std::uint64_t taken_over = put.version.term > 1 ? 1 : 0;
  if (!is_strong(scenario_) || !p.has_disk || put.version.serial <= taken_over) return;
  const DiskRecord* durable = disks_[p.rank]->durable(put.block);
  if (durable == nullptr || durable->version < put.version) {
    oracle_.fail(fmt::format("{} gives others version {}.{} of block {}, which its disk has not got", p.name(),
                             put.version.term, put.version.serial, put.block));
  }
}

}  // namespace concerto::sim
