// The borders come from a sample of the lines.
#include "data/spill/routing/user_ranges.hpp"

#include "data/spill/label_sorter.hpp"
#include "data/spill/routing/delivery.hpp"

namespace concerto::spill {
namespace {

template <class Id>
std::vector<Id> draw_borders(EntryIndex lines, const std::function<Id(EntryIndex)>& id_of, const data::Team& team) {
  constexpr EntryIndex kSamplesOfMember = 1024;
  const EntryIndex stride = team.sum(lines) / (kSamplesOfMember * team.size()) + 1;
  data::Message drawn;
  for (EntryIndex line = 0; line < lines; line += stride) data::pack(drawn, id_of(line));
  std::vector<Id> sample;
  for (const data::Message& message : team.gather(drawn)) {
    for (data::MessageReader reader(message); !reader.is_at_end();) reader.read(sample.emplace_back());
  }
  std::ranges::sort(sample);
  std::vector<Id> borders(team.size() - 1);
  for (std::size_t k = 0; k < borders.size() && !sample.empty(); ++k)
    borders[k] = sample[(k + 1) * sample.size() / team.size()];
  return borders;
}

}  // namespace

IdBorders send_to_users(EntryFile& entries, const Workspace& space) {
  if (space.team().size() == 1) return {};
  const auto id_of = [&entries](EntryIndex line) { return entries.users.read(line, line + 1).front(); };
  IdBorders borders{{}, draw_borders<std::uint32_t>(entries.size, id_of, space.team())};
  const auto owners_of = [&](EntryIndex begin, EntryIndex end) {
    std::vector<std::uint32_t> owners = entries.users.read(begin, end);
    for (std::uint32_t& user : owners) user = borders.owner(user);
    return owners;
  };
  entries = send_to_owners(entries, owners_of, space);
  return borders;
}

OwnLines send_to_users(EntryFile& entries, const LabelFile& users, const Workspace& space) {
  const auto id_of = [&users](EntryIndex line) { return std::string(users.read(line, line + 1)[0]); };
  IdBorders borders{draw_borders<std::string>(entries.size, id_of, space.team()), {}};
  users.for_each_block([&](std::uint64_t first, const LabelBlock& block) {
    std::vector<std::uint32_t> owners(block.size());
    for (std::size_t k = 0; k < block.size(); ++k) owners[k] = borders.owner(block[k]);
    entries.users.write(first, owners);
  });

  LabelSorter sorter(space);
  const auto number = [&](EntryIndex first, std::span<const std::string_view> labels) {
    std::vector<std::uint32_t> numbers(labels.size());
    sorter.table().insert(labels, numbers.data());
    sorter.add_entries(sorter.current_run(), labels.size(), first);
    if (sorter.table().peak_bytes() > space.label_bytes()) {
      ThreadPool sorting(space.pool().size());  // The other pool is running the exchange.
      sorter.end_run(sorting);
    }
    return numbers;
  };
  const LabelledUsers labelled{&users, number};
  const auto owners_of = [&entries](EntryIndex begin, EntryIndex end) { return entries.users.read(begin, end); };
  OwnLines own{send_to_owners(entries, owners_of, space, &labelled), sorter.merge(), std::move(borders)};
  sorter.renumber(own.entries.users);
  return own;
}

}  // namespace concerto::spill
