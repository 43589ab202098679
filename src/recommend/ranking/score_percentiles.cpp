// Computes percentiles by using the scores of a list as the bin edges of a histogram of all items' scores.
#include "recommend/ranking/score_percentiles.hpp"

#include <algorithm>
#include <cstddef>
#include <vector>

namespace concerto {
namespace {

float score_of(std::span<const float> user, const Model& model, RowIndex item) {
  const std::span<const float> factors = model.items.row(item);
  float sum = 0.0F;
  for (std::size_t c = 0; c < factors.size(); ++c) sum += user[c] * factors[c];
  return sum + model.items.bias(item);
}

}  // namespace

void convert_to_percentiles(const FactorSource& source, std::span<const ListRequest> requests,
                            std::span<ItemList> lists, ThreadPool& pool) {
  const Model& model = source.catalog().model();
  const FactorTable users = gather_subject_factors(source, Side::kUsers, requests).factors;
  const std::vector<RowIndex> all = model.item_ids.used_rows();
  pool.parallel_for(lists.size(), 1, [&](std::size_t begin, std::size_t end, unsigned /*worker*/) {
    std::vector<float> listed;  // The scores of the list, in ascending order.
    // Element k counts the items for which `listed[k]` is the lowest score above theirs.
    std::vector<std::uint64_t> first_above;
    for (std::size_t i = begin; i < end; ++i) {
      if (lists[i].missing_factors != MissingFactors::kNone) continue;
      const std::span<const float> user = users.row(static_cast<RowIndex>(i));
      const std::size_t count = lists[i].items.size();
      lists[i].offset = 0.0;
      // If the user's own item counts are merged into the scores, items outside the list have no comparable score.
      // Derive the percentiles from the list positions instead.
      if (source.catalog().repeat_count_rule()) {
        for (std::size_t place = 0; place < count; ++place)
          lists[i].scores[place] =
              1.0F - static_cast<float>(requests[i].skipped + place + 1) / static_cast<float>(all.size());
        continue;
      }
      listed.resize(count);
      std::ranges::transform(lists[i].items, listed.begin(),
                             [&](RowIndex item) { return score_of(user, model, item); });
      std::ranges::sort(listed);
      first_above.assign(count + 1, 0);
      for (const RowIndex item : all) {
        ++first_above[static_cast<std::size_t>(std::ranges::upper_bound(listed, score_of(user, model, item)) -
                                               listed.begin())];
      }
      std::uint64_t lower = 0;
      for (std::size_t place = count; place-- > 0;) {
        lower += first_above[count - 1 - place];
        lists[i].scores[place] = static_cast<float>(lower) / static_cast<float>(all.size());
      }
    }
  });
}

}  // namespace concerto
