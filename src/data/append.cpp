// Concatenates the interactions of two files. An id column stays numeric if both files use the same kind of numeric
// ids, and is otherwise converted to string labels.
#include <algorithm>
#include <iterator>
#include <string>
#include <utility>
#include <vector>

#include "data/build/id_ranks.hpp"
#include "table/reader.hpp"
#include "table/text/ids.hpp"

namespace concerto {
namespace {

template <class T>
void append_to(std::vector<T>& values, const std::vector<T>& more) {
  values.insert(values.end(), more.begin(), more.end());
}

/// Appends an optional column. It must cover all interactions or none, so it is dropped unless both sides have it.
template <class T>
void append_if_both(std::vector<T>& values, const std::vector<T>& more) {
  if (values.empty() || more.empty()) {
    values.clear();
  } else {
    append_to(values, more);
  }
}

/// Converts a column of numeric ids to string labels.
void convert_ids_to_labels(IdColumn& column) {
  if (column.is_label) return;
  std::vector<std::uint32_t> numbers = column.values;
  sort_distinct(numbers);
  std::vector<std::string> texts;
  texts.reserve(numbers.size());
  for (const std::uint32_t number : numbers) texts.push_back(column.text(number));
  for (std::uint32_t& value : column.values)
    value = static_cast<std::uint32_t>(std::ranges::lower_bound(numbers, value) - numbers.begin());
  data::rename_labels(column, std::move(texts));
  column.is_label = true;
  column.first_index.reset();
}

void renumber(IdColumn& column, const std::vector<std::string>& labels) {
  std::vector<std::uint32_t> place;
  place.reserve(column.labels.size());
  for (const std::string& label : column.labels) {
    place.push_back(static_cast<std::uint32_t>(std::ranges::lower_bound(labels, label) - labels.begin()));
  }
  for (std::uint32_t& value : column.values) value = place[value];
}

void append_column(IdColumn& column, IdColumn more) {
  if (column.is_label || more.is_label || column.first_index != more.first_index) {
    convert_ids_to_labels(column);
    convert_ids_to_labels(more);
    std::vector<std::string> labels;
    std::ranges::set_union(column.labels, more.labels, std::back_inserter(labels));
    renumber(column, labels);
    renumber(more, labels);
    column.labels = std::move(labels);
  }
  append_to(column.values, more.values);
}

}  // namespace

void append(RawRatings& ratings, RawRatings more) {
  ratings.first_never_held_out = std::min<EntryIndex>(ratings.first_never_held_out, ratings.size());
  append_column(ratings.users, std::move(more.users));
  append_column(ratings.items, std::move(more.items));
  append_if_both(ratings.values, more.values);
  append_if_both(ratings.times, more.times);
  ratings.shape_users = std::max(ratings.shape_users, more.shape_users);
  ratings.shape_items = std::max(ratings.shape_items, more.shape_items);
  ratings.lines += more.lines;
  ratings.bytes += more.bytes;
}

}  // namespace concerto
