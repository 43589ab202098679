// Handles exports from online shops that list the fields of a product once and leave them empty for its variants.
#pragma once

#include <cstddef>
#include <vector>

#include "data/features/feature_table.hpp"

namespace concerto {

/// Fills the empty cells of each variant from its parent line. The parent is the first line with the same "Handle"
/// (Shopify), or the line that the "Parent" column names (WooCommerce). The `rows` of each column must hold ascending
/// line numbers less than `lines`.
void inherit_product_fields(std::vector<FeatureColumn>& columns, std::size_t id_column, RowIndex lines);

}  // namespace concerto
