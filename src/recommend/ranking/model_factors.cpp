// Ranks the items of a whole model on a backend (see model_factors.hpp).
#include "recommend/ranking/model_factors.hpp"

#include <algorithm>
#include <numeric>
#include <utility>

namespace concerto {
namespace {

/// Candidates whose factors are uploaded to a backend. They must all be listed, because `is_listed` is ignored.
class BackendCandidates final : public Candidates {
 public:
  BackendCandidates(std::vector<RowIndex> items, const FactorTable& factors, const Catalog& catalog, Backend& backend)
      : Candidates(std::move(items), catalog), backend_(backend), table_(upload_table(factors, backend)) {}

 private:
  [[nodiscard]] TopKResult rank(const CandidateQuery& task) const override {
    const auto& [queries, exclude, k, cosine, is_listed, may_approximate] = task;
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
  std::erase(preloaded_rows_, kNoRow);
  batch_begin_ = 0;
  preloaded_ = gather_users(catalog_.model(), preloaded_rows_);
}

/// A GPU prepares all items again for each batch, so batches are large.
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
  if (threads() != nullptr) return visit(segment());
  if (!listed_) {
    const std::vector<RowIndex> items = catalog_.listed();
    const FactorTable& all = catalog_.model().items;
    listed_ = items.size() == all.rows() ? std::make_unique<const BackendCandidates>(items, all, catalog_, backend_)
                                         : make_part(items, gather_factors(all, items));
  }
  visit(*listed_);
}

std::unique_ptr<const Candidates> ModelFactors::make_part(std::vector<RowIndex> items, FactorTable factors) const {
  if (threads() != nullptr)
    return std::make_unique<const Segment>(std::move(items), std::move(factors), catalog_, threads());
  return std::make_unique<const BackendCandidates>(std::move(items), factors, catalog_, backend_);
}

Segment& ModelFactors::segment() const {
  if (segment_) return *segment_;
  std::vector<RowIndex> items = catalog_.listed();
  const FactorTable& all = catalog_.model().items;
  segment_ = items.size() == all.rows()
                 ? std::make_unique<Segment>(items, &all, catalog_, threads())
                 : std::make_unique<Segment>(items, gather_factors(all, items), catalog_, threads());
  return *segment_;
}

void ModelFactors::set_overlap(double overlap, std::uint32_t top, const Log& log) {
  if (overlap == calibrated_.first && (overlap == 1.0 || top == calibrated_.second)) return;
  if (threads() != nullptr) {
    segment().calibrate_approximation(*this, overlap, top, *threads(), log);
  } else {
    log.info("the lists are exact, because only the cpu backend has approximate search");
  }
  calibrated_ = {overlap, top};
}

}  // namespace concerto
