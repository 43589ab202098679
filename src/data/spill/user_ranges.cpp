// See user_ranges.hpp. The borders between the workers' ranges are quantiles of the user ids in a sample of the lines.
#include "data/spill/user_ranges.hpp"

#include "data/spill/entry_exchange.hpp"
#include "data/spill/label_sorter.hpp"
#include "table/labels/label_order.hpp"

namespace concerto::spill {
namespace {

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

IdBorders send_to_user_owners(EntryFile& entries, const Workspace& space, const IdBorders* given) {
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

OwnInteractions send_to_user_owners(EntryFile& entries, const LabelFile& users, const Workspace& space,
                                    const IdBorders* given) {
  const auto id_of = [&users](EntryIndex line) { return std::string(users.read(line, line + 1)[0]); };
  IdBorders borders =
      given != nullptr ? *given : IdBorders{sample_borders<std::string>(entries.size, id_of, space.team()), {}};
  const LabelOwners label_owners(borders);
  users.for_each_block([&](std::uint64_t first, const LabelBlock& block) {
    std::vector<std::uint32_t> owners(block.size());
    for (std::size_t k = 0; k < block.size(); ++k) owners[k] = label_owners.owner(block[k]);
    entries.users.write(first, owners);
  });

  LabelSorter sorter(space);
  const auto number = [&](EntryIndex first, std::span<const std::string_view> labels) {
    std::vector<std::uint32_t> numbers(labels.size());
    sorter.table().insert(labels, numbers.data());
    sorter.add_entries(sorter.current_run(), labels.size(), first);
    if (sorter.table().peak_bytes() > space.label_bytes()) {
      ThreadPool sorting(space.pool().size());  // The workspace's pool is busy with the exchange.
      sorter.end_run(sorting);
    }
    return numbers;
  };
  const LabelledUsers labelled{&users, number};
  const auto owners_of = [&entries](EntryIndex begin, EntryIndex end) { return entries.users.read(begin, end); };
  OwnInteractions own{send_to_owners(entries, owners_of, space, &labelled), sorter.merge(), std::move(borders)};
  sorter.renumber(own.entries.users);
  return own;
}

}  // namespace concerto::spill
