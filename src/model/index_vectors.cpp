// Folds a model's biases into its vectors, for use in an inner-product index.
#include "model/index_vectors.hpp"

#include <algorithm>
#include <memory>
#include <utility>

namespace concerto {

FactorTable index_vectors(const Model& model, Side side, const FactorTable& factors) {
  if (!model.objective.biases) return factors;
  const std::uint32_t rank = factors.rank();
  FactorTable vectors({factors.rows(), rank + 2, false});
  for (RowIndex row = 0; row < factors.rows(); ++row) {
    const std::span<float> vector = vectors.row(row);
    std::ranges::copy(factors.row(row), vector.begin());
    if (side == Side::kUsers) {
      vector[rank] = 1.0F;
      vector[rank + 1] = static_cast<float>(model.objective.mean + factors.bias(row));
    } else {
      vector[rank] = model.item_ids.is_used(row) ? factors.bias(row) : model.lowest_value - model.highest_value;
      vector[rank + 1] = 1.0F;
    }
  }
  return vectors;
}

Model with_index_vectors(Model model) {
  if (!model.objective.biases) return model;
  const auto plain = std::make_shared<const Model>(std::move(model));
  Model folded;
  folded.objective = plain->objective;
  folded.objective.biases = false;
  folded.objective.mean = 0.0;
  folded.user_ids = plain->user_ids;
  folded.item_ids = plain->item_ids;
  folded.key = plain->key;
  folded.items = index_vectors(*plain, Side::kItems, plain->items);
  folded.users = FactorTable::partial({plain->users.rows(), folded.items.rank(), false});
  folded.read_users = [plain](RowRange rows) { return index_vectors(*plain, Side::kUsers, user_rows(*plain, rows)); };
  return folded;
}

}  // namespace concerto
