// See product_variants.hpp.
#include "data/features/product_variants.hpp"

#include <algorithm>

#include "data/features/cells.hpp"
#include "data/text/header.hpp"

namespace concerto {
namespace {

/// Adds each line that has a cell in `references` to `variants[parent]`. The parent is the first line whose cell in
/// `keys` equals the reference without `prefix`.
void link_variants(const FeatureColumn& references, const FeatureColumn& keys, std::string_view prefix,
                   std::vector<std::vector<RowIndex>>& variants) {
  std::vector<RowIndex> first(keys.texts.size(), kNoRow);
  for (std::size_t k = 0; k < keys.cells.size(); ++k)
    first[keys.cells[k]] = std::min(first[keys.cells[k]], keys.rows[k]);
  for (std::size_t k = 0; k < references.cells.size(); ++k) {
    const std::string_view text = references.texts[references.cells[k]];
    const auto key = text.starts_with(prefix) ? keys.texts.find(text.substr(prefix.size())) : std::nullopt;
    if (key && first[*key] != references.rows[k]) variants[first[*key]].push_back(references.rows[k]);
  }
}

}  // namespace

void inherit_product_fields(std::vector<FeatureColumn>& columns, std::size_t id_column, RowIndex lines) {
  const auto named = [&columns](std::string_view names) {
    const auto has_name = [names](const FeatureColumn& one) { return is_word_of(data::name_key(one.name), names); };
    const auto found = std::ranges::find_if(columns, has_name);
    if (found != columns.end()) found->convert_to_text();
    return found == columns.end() ? nullptr : &*found;
  };
  const FeatureColumn* const handle = named("handle urlhandle itemgroupid");
  const FeatureColumn* const link = handle != nullptr ? handle : named("parent parentsku");
  if (link == nullptr || link == &columns[id_column]) return;
  std::vector<std::vector<RowIndex>> variants(lines);
  if (const FeatureColumn* keys = handle != nullptr ? handle : named("sku")) link_variants(*link, *keys, "", variants);
  if (const FeatureColumn* keys = named("id")) link_variants(*link, *keys, "id:", variants);
  for (FeatureColumn& column : columns) {
    if (&column == &columns[id_column] || data::name_key(column.name).starts_with("variant")) continue;
    const std::vector<RowIndex> filled = column.rows;
    for (std::size_t k = 0; k < filled.size(); ++k) {
      for (const RowIndex variant : variants[filled[k]]) {
        if (std::ranges::binary_search(filled, variant)) continue;
        column.rows.push_back(variant);
        column.cells.push_back(column.cells[k]);
      }
    }
  }
}

}  // namespace concerto
