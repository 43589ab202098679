// See exchange.hpp. The borders between the workers' ranges are quantiles of the user ids in a sample of the lines. The
// interactions are counted before they are sent, so that each can be written to its final position when it arrives.
#include "data/build/exchange.hpp"

#include <bit>
#include <span>

#include "data/build/buckets.hpp"
#include "data/partition.hpp"
#include "table/labels/label_order.hpp"

namespace concerto::builder {
namespace {

/// A function that returns the destination worker of each interaction from `begin` to `end`. It is called from several
/// threads.
using DestinationFinder = std::function<std::vector<std::uint32_t>(EntryIndex begin, EntryIndex end)>;

/// The users of interactions whose string ids have not been numbered yet.
struct LabelledUsers {
  const LabelColumn* labels;  ///< The string id of the user of each interaction.
  LabelSorter* sorter;        ///< Numbers the string ids that this worker receives.
};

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

/// Sends each interaction to its owner, and returns those that this worker receives. They are ordered by sender, and
/// keep each sender's order. All workers must call this together.
EntryColumns send_to_owners(const EntryColumns& entries, const DestinationFinder& owners_of, const Workspace& space,
                            const LabelledUsers* users = nullptr) {
  const data::Team& team = space.team();
  std::vector<EntryIndex> next = sender_offsets(entries.size, owners_of, space);
  EntryColumns own(space);
  own.size = next.back();
  Triples piece;
  LabelsInTransit labels;
  const auto receive = [&](const data::Message& message, EntryIndex& first) {
    if (message.empty()) return;
    RecordDecoder(message).read_trusted(piece.users, piece.items, piece.values, piece.times, labels.ends, labels.text);
    if (users != nullptr) piece.users = users->sorter->insert(first, labels.views());
    own.write(first, {piece.users, piece.items, piece.values, piece.times});
    first += piece.size();
  };

  EntryIndex step = space.message_size();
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
  space.run_ordered(team.max((entries.size + step - 1) / step), space.message_size(), send,
                    "exchanging the interactions");
  return own;
}

template <class Id>
std::vector<Id> sample_borders(EntryIndex lines, const std::function<Id(EntryIndex)>& id_of, const data::Team& team) {
  constexpr EntryIndex kSamplesOfMember = 1024;
  const EntryIndex stride = team.sum(lines) / (kSamplesOfMember * team.size()) + 1;
  const std::vector<Id> sample = team.gather_sorted_sample(lines, stride, id_of);
  std::vector<Id> borders(team.size() - 1);
  for (std::size_t k = 0; k < borders.size() && !sample.empty(); ++k)
    borders[k] = sample[(k + 1) * sample.size() / team.size()];
  return borders;
}

/// A faster `IdBorders::owner` for string ids, which mostly avoids string comparisons and branches.
class LabelOwners {
 public:
  explicit LabelOwners(const IdBorders& borders) : borders_(&borders) {
    if (borders.labels.empty()) return;
    const std::string& first = borders.labels.front();
    prefix_.assign(first.begin(), std::ranges::mismatch(first, borders.labels.back()).in1);
    for (const std::string& label : borders.labels) keys_.push_back(data::byte_order_key(label, prefix_.size()));
  }

  [[nodiscard]] std::uint32_t owner(std::string_view label) const {
    if (!label.starts_with(prefix_)) return borders_->owner(label);
    const std::uint64_t key = data::byte_order_key(label, prefix_.size());
    std::uint32_t owner = 0;
    for (const std::uint64_t border : keys_) owner += border < key ? 1 : 0;
    return owner < keys_.size() && keys_[owner] == key ? borders_->owner(label) : owner;
  }

 private:
  const IdBorders* borders_;
  std::string prefix_;  ///< The common prefix of all borders.
  std::vector<std::uint64_t> keys_;
};

}  // namespace

IdBorders send_to_user_owners(EntryColumns& entries, const Workspace& space, const IdBorders* given) {
  if (space.team().size() == 1) return {};
  const auto id_of = [&entries](EntryIndex line) { return entries.users.read(line, line + 1).front(); };
  IdBorders borders =
      given != nullptr ? *given : IdBorders{{}, sample_borders<std::uint32_t>(entries.size, id_of, space.team())};
  const auto owners_of = [&](EntryIndex begin, EntryIndex end) {
    std::vector<std::uint32_t> owners = entries.users.read(begin, end);
    for (std::uint32_t& user : owners) user = borders.owner(user);
    return owners;
  };
  entries = send_to_owners(entries, owners_of, space);
  return borders;
}

OwnInteractions send_to_user_owners(EntryColumns& entries, const LabelColumn& users, const Workspace& space,
                                    const IdBorders* given) {
  const auto id_of = std::bind_front(&LabelColumn::at, &users);
  IdBorders borders =
      given != nullptr ? *given : IdBorders{sample_borders<std::string>(entries.size, id_of, space.team()), {}};
  const LabelOwners label_owners(borders);
  users.for_each_block([&](std::uint64_t first, const LabelBlock& block) {
    std::vector<std::uint32_t> owners(block.size());
    for (std::size_t k = 0; k < block.size(); ++k) owners[k] = label_owners.owner(block[k]);
    entries.users.write(first, owners);
  });

  LabelSorter sorter(space);
  const LabelledUsers labelled{&users, &sorter};
  const auto owners_of = [&entries](EntryIndex begin, EntryIndex end) { return entries.users.read(begin, end); };
  OwnInteractions own{send_to_owners(entries, owners_of, space, &labelled), sorter.merge(), std::move(borders)};
  sorter.renumber(own.entries.users);
  return own;
}

RowOwners::RowOwners(Side side, RowIndex rows, const std::function<EntryIndex(RowRange)>& work_of,
                     const Workspace& space)
    : side_(side), space_(&space), rows_of_chunk_(chunk_rows(rows)) {
  const data::Team& team = space.team();
  std::vector<EntryIndex> before{0};
  for (RowIndex chunk = 0; chunk < chunk_count(rows); ++chunk)
    before.push_back(before.back() + work_of(chunk_range(rows, chunk)));
  for (RowIndex chunk = 0; chunk < chunk_count(rows); ++chunk) {
    const EntryIndex middle = (before[chunk] + before[chunk + 1]) / 2;
    owners_.push_back(static_cast<std::uint32_t>(middle * team.size() / (before.back() + 1)));
  }
  const auto first_row = [&](std::size_t member) {
    const auto chunks = static_cast<std::uint64_t>(std::ranges::lower_bound(owners_, member) - owners_.begin());
    return static_cast<RowIndex>(std::min<std::uint64_t>(chunks * rows_of_chunk_, rows));
  };
  own_ = {first_row(team.index()), first_row(team.index() + 1)};
}

void RowOwners::send(EntryColumns& entries) const {
  if (space_->team().size() == 1) return;
  const auto owners_of = [&, shift = std::countr_zero(rows_of_chunk_)](EntryIndex begin, EntryIndex end) {
    std::vector<std::uint32_t> owners = entries.ids(side_).read(begin, end);
    for (std::uint32_t& row : owners) row = owners_[row >> shift];
    return owners;
  };
  entries = send_to_owners(entries, owners_of, *space_);
}

}  // namespace concerto::builder
