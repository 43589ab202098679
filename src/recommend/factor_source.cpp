// Translating between the rows of a model and the places in a part of its items.
#include "recommend/factor_source.hpp"

#include <algorithm>
#include <numeric>
#include <utility>

#include "model/adjustments.hpp"

namespace concerto {
namespace {

class BackendCandidates final : public Candidates {
 public:
  BackendCandidates(std::vector<RowIndex> items, const FactorTable& factors, const Catalog& catalog, Backend& backend)
      : Candidates(std::move(items), catalog), backend_(backend), table_(upload_table(factors, backend)) {}

 private:
  [[nodiscard]] TopKResult rank(const FactorTable& queries, const CompressedRows& exclude, std::uint32_t k,
                                bool cosine) const override {
    const std::unique_ptr<Buffer> own = upload_table(queries, backend_);
    std::vector<RowIndex> all(queries.rows());
    std::iota(all.begin(), all.end(), RowIndex{0});
    TopKQuery query;
    query.queries = own.get();
    query.rows = all;
    query.candidates = table_.get();
    query.exclude = exclude.entries() > 0 ? &exclude : nullptr;
    query.k = k;
    query.cosine = cosine;
    query.tie_order = tie_order();
    return backend_.top_k(query);
  }

  Backend& backend_;
  std::unique_ptr<Buffer> table_;
};

}  // namespace

Candidates::Candidates(std::vector<RowIndex> rows, const Catalog& catalog) : rows_(std::move(rows)) {
  const std::span<const RowIndex> order = catalog.ids(Side::kItems).rank_order();
  tie_order_.reserve(rows_.size());
  for (const RowIndex item : rows_) tie_order_.push_back(order[item]);
}

std::optional<RowIndex> Candidates::place_of(RowIndex item) const noexcept {
  if (rows_.empty() || item < rows_.front() || item > rows_.back()) return std::nullopt;
  if (rows_.back() - rows_.front() + std::size_t{1} == rows_.size()) return item - rows_.front();
  const auto found = std::ranges::lower_bound(rows_, item);
  return *found == item ? std::optional(static_cast<RowIndex>(found - rows_.begin())) : std::nullopt;
}

TopKResult Candidates::best(const FactorTable& queries, const CompressedRows& exclude, std::uint32_t k,
                            bool cosine) const {
  if (size() == exclude.column_count) return rank(queries, exclude, k, cosine);  // Places and rows are the same.
  CompressedMatrix places{exclude.rows, size(), {0}, {}, {}};
  for (RowIndex query = 0; query < exclude.rows; ++query) {
    const std::span<const RowIndex> items = exclude.row_columns(query);
    auto item = rows_.empty() ? items.end() : std::ranges::lower_bound(items, rows_.front());
    for (; item != items.end() && *item <= rows_.back(); ++item) {
      if (const auto place = place_of(*item)) places.columns.push_back(*place);
    }
    places.offsets.push_back(places.columns.size());
  }
  TopKResult lists = rank(queries, places.view(), k, cosine);
  for (RowIndex& candidate : lists.candidates) {
    if (candidate != kNoRow) candidate = rows_[candidate];
  }
  return lists;
}

const Candidates& FactorSource::trained_part() const {
  std::call_once(making_trained_part_, [this] {
    const std::vector<RowIndex> items = catalog().listed();
    trained_part_ = part_of(items, gather_factors(trained_items(catalog().model()), items));
  });
  return *trained_part_;
}

FactorTable ModelFactors::factors(Side side, std::span<const RowIndex> rows) const {
  if (side == Side::kItems) return gather_factors(catalog_.model().items, rows);
  std::vector<RowIndex> places;
  for (RowIndex place = batch_begin_; place < preloaded_rows_.size() && places.size() < rows.size(); ++place) {
    if (preloaded_rows_[place] == rows[places.size()]) places.push_back(place);
  }
  if (rows.empty() || places.size() < rows.size()) return gather_users(catalog_.model(), rows);
  batch_begin_ = places.front();
  return gather_factors(preloaded_, places);
}

void ModelFactors::preload(std::span<const RowIndex> users) {
  if (!catalog_.model().read_users) return;
  preloaded_ = {};
  preloaded_rows_.assign(users.begin(), users.end());
  batch_begin_ = 0;
  preloaded_ = gather_users(catalog_.model(), preloaded_rows_);
}

/// A backend prepares all items again for each batch, so batches are large.
std::size_t ModelFactors::batch_size() const noexcept {
  constexpr std::uint64_t kBytes = std::uint64_t{24} << 20U;
  const std::uint64_t of_user =
      3 * FactorTable::bytes(catalog_.shape(1)) + sizeof(RowIndex) * catalog_.hidden_per_user();
  return std::clamp<std::size_t>(kBytes / of_user, 4096, 16'384);
}

std::size_t ModelFactors::users_at_a_time() const noexcept {
  constexpr std::uint64_t kBytes = std::uint64_t{192} << 20U;
  return std::max<std::size_t>(batch_size(), kBytes / FactorTable::bytes(catalog_.shape(1)));
}

void ModelFactors::for_each_part(const std::function<void(const Candidates&)>& visit) const {
  if (!listed_) {
    const std::vector<RowIndex> items = catalog_.listed();
    const FactorTable& all = catalog_.model().items;
    listed_ = items.size() == all.rows() ? std::make_unique<const BackendCandidates>(items, all, catalog_, backend_)
                                         : part_of(items, gather_factors(all, items));
  }
  visit(*listed_);
}

std::unique_ptr<const Candidates> ModelFactors::part_of(std::vector<RowIndex> items, FactorTable factors) const {
  return std::make_unique<const BackendCandidates>(std::move(items), factors, catalog_, backend_);
}

}  // namespace concerto
