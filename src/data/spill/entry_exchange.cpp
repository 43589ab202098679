// See entry_exchange.hpp. The interactions are counted first, so that each can be written to its final position when it
// arrives.
#include "data/spill/entry_exchange.hpp"

#include <algorithm>
#include <utility>

#include "data/spill/buckets.hpp"

namespace concerto::spill {
namespace {

struct LabelsInTransit {
  std::vector<std::uint32_t> ends;
  std::string text;

  [[nodiscard]] std::vector<std::string_view> views() const {
    std::vector<std::string_view> all;
    all.reserve(ends.size());
    std::uint32_t begin = 0;
    for (const std::uint32_t end : ends) {
      all.emplace_back(text.data() + begin, end - begin);
      begin = end;
    }
    return all;
  }
};

std::vector<data::Message> messages_for_owners(const Triples& entries, const LabelBlock& labels,
                                               std::vector<std::uint32_t> owners, std::size_t members) {
  std::vector<LabelsInTransit> texts(members);
  for (std::size_t k = 0; k < labels.size(); ++k) {
    LabelsInTransit& to = texts[owners[k]];
    to.text += labels[k];
    to.ends.push_back(static_cast<std::uint32_t>(to.text.size()));
  }
  const BucketedEntries dealt = sort_into_buckets(entries, std::move(owners), members);
  std::vector<data::Message> messages(members);
  for (std::size_t to = 0; to < members; ++to) {
    const EntrySpans own = dealt.bucket_entries(to);
    if (own.items.empty()) continue;
    messages[to].reserve(own.items.size() * 24 + texts[to].text.size() + 64);
    append_fields(messages[to], own.users, own.items, own.values, own.times, texts[to].ends, texts[to].text);
  }
  return messages;
}

/// Returns the position at which each sender's interactions start in this worker's file, followed by the total count.
std::vector<EntryIndex> sender_offsets(EntryIndex entries, const DestinationFinder& owners_of, const Workspace& space) {
  const data::Team& team = space.team();
  std::vector<EntryIndex> counts(team.size());
  space.for_each_batch(entries, [&](EntryIndex begin, EntryIndex end) {
    for (const std::uint32_t owner : owners_of(begin, end)) ++counts[owner];
  });
  std::vector<data::Message> messages(team.size());
  for (std::size_t to = 0; to < team.size(); ++to) append_fields(messages[to], counts[to]);
  std::vector<EntryIndex> places{0};
  for (const data::Message& message : team.exchange(std::move(messages))) {
    EntryIndex count = 0;
    RecordDecoder(message).read_trusted(count);
    places.push_back(places.back() + count);
  }
  return places;
}

}  // namespace

EntryFile send_to_owners(const EntryFile& entries, const DestinationFinder& owners_of, const Workspace& space,
                         const LabelledUsers* users) {
  const data::Team& team = space.team();
  std::vector<EntryIndex> next = sender_offsets(entries.size, owners_of, space);
  EntryFile own(space.spill_location());
  own.size = next.back();
  Triples piece;
  LabelsInTransit labels;
  const auto receive = [&](const data::Message& message, EntryIndex& first) {
    if (message.empty()) return;
    RecordDecoder(message).read_trusted(piece.users, piece.items, piece.values, piece.times, labels.ends, labels.text);
    if (users != nullptr) piece.users = users->number(first, labels.views());
    own.write(first, {piece.users, piece.items, piece.values, piece.times});
    first += piece.size();
  };

  EntryIndex step = space.batch_size();
  if (users != nullptr && entries.size > 0) step = std::min(step, users->labels->labels_per_block(32 * step));
  const auto send = [&](std::size_t number, ThreadPool& /*pool*/) -> Workspace::OrderedStep {
    const EntryIndex begin = std::min(entries.size, number * step);
    const EntryIndex end = std::min(entries.size, begin + step);
    Triples batch = entries.read(begin, end);
    if (users != nullptr) batch.users.clear();
    const LabelBlock block = users != nullptr ? users->labels->read(begin, end) : LabelBlock();
    return [&, messages = messages_for_owners(batch, block, owners_of(begin, end), team.size())]() mutable {
      const std::vector<data::Message> received = team.exchange(std::move(messages));
      for (std::size_t from = 0; from < team.size(); ++from) receive(received[from], next[from]);
      return true;
    };
  };
  space.run_ordered(team.max((entries.size + step - 1) / step), space.batch_size(), send,
                    "exchanging the interactions");
  return own;
}

}  // namespace concerto::spill
