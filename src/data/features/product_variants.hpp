// Shop exports that write the fields of a product once, and leave them empty for its variants.
#pragma once

#include <cstddef>
#include <vector>

#include "data/features/feature_table.hpp"

namespace concerto {

/// Fills the empty cells of each variant from the first line with the same "Handle", as Shopify writes it, or from the
/// line that its "Parent" names, as WooCommerce does. The rows of the cells are ascending line numbers below `lines`.
void inherit_product_fields(std::vector<FeatureColumn>& columns, std::size_t id_column, RowIndex lines);

}  // namespace concerto
