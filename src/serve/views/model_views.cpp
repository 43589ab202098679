// Implements the in-memory view, the paged view, and the view that applies list rules to either.
#include "serve/views/model_views.hpp"

#include <algorithm>
#include <map>
#include <numeric>
#include <utility>

#include "concerto/base/error.hpp"

#include "compute/backends.hpp"
#include "load/provenance.hpp"
#include "machine/memory.hpp"
#include "model/adjustments.hpp"

namespace concerto::serve {
namespace {

std::vector<RowIndex> range_to_rows(RowRange range) {
  std::vector<RowIndex> rows(range.size());
  std::iota(rows.begin(), rows.end(), range.begin);
  return rows;
}

/// The base class of the views of saved factors. Few requests need the values of the users' stored interactions, so
/// these are loaded on first use.
class FileView : public View {
 public:
  /// `files` may be null.
  FileView(std::shared_ptr<const Catalog> catalog, std::shared_ptr<const ModelReader> files)
      : catalog_(std::move(catalog)), files_(std::move(files)) {}

  [[nodiscard]] const Catalog& catalog() const noexcept final { return *catalog_; }
  [[nodiscard]] const Model& model_with_histories() const final {
    const std::scoped_lock lock(reading_);
    if (histories_ || !files_) return files_ ? *histories_ : catalog_->model();
    require_memory(files_->seen_bytes(SeenPart::kPairsAndValues), {}, "reading the histories", "");
    Model model = catalog_->model();
    files_->read_training_data(SeenPart::kPairsAndValues, model);
    return histories_.emplace(std::move(model));
  }

 protected:
  std::shared_ptr<const Catalog> catalog_;
  std::shared_ptr<const ModelReader> files_;

 private:
  mutable std::mutex reading_;
  mutable std::optional<Model> histories_;
};

class InMemoryView final : public FileView {
 public:
  InMemoryView(std::shared_ptr<const Catalog> catalog, FactorTable users, FactorTable items,
               std::shared_ptr<const ModelReader> files = nullptr)
      : FileView(std::move(catalog), std::move(files)),
        users_(std::move(users)),
        items_(range_to_rows({0, catalog_->ids(Side::kItems).size()}), std::move(items), *catalog_) {}

  void prepare(double wanted_overlap, ThreadPool& pool, const Log& log) {
    constexpr std::uint32_t kUsualTop = 10;
    overlap = items_.calibrate_approximation(*this, wanted_overlap, kUsualTop, pool, log);
    items_.build_index(pool, false);
    const bool is_adjusted = adjustments_of(catalog_->model()).trained_items != nullptr;
    (is_adjusted ? dynamic_cast<const Segment&>(unadjusted_part()) : items_).build_index(pool, true);
  }

  [[nodiscard]] bool copies_subset_factors(std::size_t items) const noexcept override {
    return files_ && 2 * items < items_.size();
  }
  [[nodiscard]] bool is_prepared() const noexcept override { return files_ != nullptr; }

  [[nodiscard]] FactorTable factors(Side side, std::span<const RowIndex> rows) const override {
    return gather_factors(side == Side::kUsers ? users_ : items_.factors(), rows);
  }
  void for_each_segment(const std::function<void(const Segment&)>& visit) const override { visit(items_); }

 private:
  FactorTable users_;
  Segment items_;
};

/// A view of a model that does not fit in the cache. Every list scans all items in order, so an LRU cache of items
/// would always miss. The first segments of items are therefore kept in memory permanently.
class PagedView final : public FileView {
 public:
  PagedView(std::shared_ptr<const Catalog> catalog, std::shared_ptr<const ModelReader> files, std::uint64_t cache_bytes,
            CacheCounts& counts)
      : FileView(std::move(catalog), std::move(files)),
        reader_(*files_),
        counts_(counts),
        row_cache_(cache_bytes / 4, FactorTable::bytes(catalog_->shape(1)) + 2 * kAlignmentBytes) {
    // A segment of item factors is small enough to still be in the CPU cache after its checksum is verified.
    constexpr std::uint64_t kSegmentBytes = std::uint64_t{2} << 20U;
    const RowIndex piece = reader_.piece_rows(Side::kItems);
    const std::uint64_t pieces = std::min(kSegmentBytes, cache_bytes / 16) / FactorTable::bytes(catalog_->shape(piece));
    segment_rows_ = piece * std::max<std::uint64_t>(pieces, 1);
    const std::uint64_t room = cache_bytes / 4 * 3 / Segment::bytes(catalog_->shape(segment_rows_));
    // Read everything once, so that damage is detected now, while the previous model is still served.
    for (std::uint64_t s = 0; s < row_chunk_count(Side::kItems, segment_rows_); ++s) {
      auto segment = read_segment(s);
      if (s < room) resident_segments_.push_back(std::move(segment));
    }
    // Verify the user factors too, in chunks. A chunk may use the memory budget of the row cache, which is still empty.
    constexpr std::uint64_t kMostCheckedBytes = std::uint64_t{128} << 20U;
    const RowIndex users = reader_.piece_rows(Side::kUsers);
    const std::uint64_t step_bytes = std::min(kMostCheckedBytes, cache_bytes / 4);
    const std::uint64_t step =
        users * std::max<std::uint64_t>(step_bytes / FactorTable::bytes(catalog_->shape(users)), 1);
    for (std::uint64_t p = 0; p < row_chunk_count(Side::kUsers, step); ++p)
      (void)reader_.rows(Side::kUsers, row_chunk_range(Side::kUsers, step, p));
  }

  [[nodiscard]] FactorTable factors(Side side, std::span<const RowIndex> rows) const override {
    FactorTable table(catalog_->shape(rows.size()));
    // The indices into `rows` that must be read, grouped by the checksummed piece of the file that holds them.
    std::map<RowIndex, std::vector<RowIndex>> missing;
    for (RowIndex place = 0; place < table.rows(); ++place) {
      const RowIndex row = rows[place];
      if (side == Side::kItems && row / segment_rows_ < resident_segments_.size()) {
        copy_factors(resident_segments_[row / segment_rows_]->factors(), static_cast<RowIndex>(row % segment_rows_),
                     table, place);
      } else if (const auto cached = row_cache_.find(side, row)) {
        ++counts_.hits;
        copy_factors(*cached, 0, table, place);
      } else {
        ++counts_.misses;
        missing[row / reader_.piece_rows(side)].push_back(place);
      }
    }
    for (const auto& [piece, places] : missing) {
      const RowRange range = row_chunk_range(side, reader_.piece_rows(side), piece);
      const FactorTable read = read_rows(side, range);
      for (const RowIndex place : places) {
        FactorTable one(catalog_->shape(1));
        copy_factors(read, rows[place] - range.begin, one, 0);
        copy_factors(one, 0, table, place);
        row_cache_.put(side, rows[place], std::move(one));
      }
    }
    return table;
  }

  void for_each_segment(const std::function<void(const Segment&)>& visit) const override {
    for (const auto& segment : resident_segments_) visit(*segment);
    for (std::uint64_t s = resident_segments_.size(); s < row_chunk_count(Side::kItems, segment_rows_); ++s)
      visit(*read_segment(s));
  }

  /// Reads the last rows of each matrix, which detects a truncated file. Other damage is detected only after a request
  /// has run into it.
  void check_files(bool only_failed) const override {
    for (const Side side : {Side::kUsers, Side::kItems}) {
      const RowIndex piece = reader_.piece_rows(side);
      if (!only_failed) (void)reader_.rows(side, row_chunk_range(side, piece, row_chunk_count(side, piece) - 1));
    }
    std::unique_lock lock(mutex_);
    const auto failed = std::exchange(failed_, std::nullopt);
    lock.unlock();
    if (failed) (void)read_rows(failed->first, failed->second);
  }

 private:
  static constexpr std::uint64_t kAlignmentBytes = 64;

  [[nodiscard]] FactorTable read_rows(Side side, RowRange rows) const {
    try {
      return reader_.rows(side, rows);
    } catch (const Error&) {
      const std::scoped_lock lock(mutex_);
      failed_.emplace(side, rows);
      throw;
    }
  }

  [[nodiscard]] std::uint64_t row_chunk_count(Side side, std::uint64_t step) const {
    return (reader_.shape(side).rows + step - 1) / step;
  }
  [[nodiscard]] RowRange row_chunk_range(Side side, std::uint64_t step, std::uint64_t number) const {
    return {static_cast<RowIndex>(number * step),
            static_cast<RowIndex>(std::min<std::uint64_t>((number + 1) * step, reader_.shape(side).rows))};
  }
  [[nodiscard]] std::unique_ptr<const Segment> read_segment(std::uint64_t number) const {
    const RowRange range = row_chunk_range(Side::kItems, segment_rows_, number);
    return std::make_unique<const Segment>(range_to_rows(range), read_rows(Side::kItems, range), *catalog_);
  }

  const ModelReader& reader_;
  CacheCounts& counts_;
  std::uint64_t segment_rows_ = 1;
  std::vector<std::unique_ptr<const Segment>> resident_segments_;
  mutable RowCache<FactorTable> row_cache_;
  mutable std::mutex mutex_;  // Guards `failed_`.
  mutable std::optional<std::pair<Side, RowRange>> failed_;
};

class FilteredView final : public View {
 public:
  FilteredView(std::shared_ptr<const View> model, const ListRules& rules, const Log& log, const Catalog* before)
      : View(bytes_for_subsets(model->catalog().shape(model->is_prepared() ? model->catalog().listed_count() : 0))),
        model_(std::move(model)),
        catalog_(model_->catalog().model(), model_->catalog().shape(0).rank, rules, log, before) {
    overlap = model_->overlap;
    mark = event_cursors_of(catalog_.model().trained);
    event_values = event_values_of(catalog_.model());
    if (!catalog_.model().item_counts.empty()) (void)catalog_.popular();
  }

  [[nodiscard]] const Catalog& catalog() const noexcept override { return catalog_; }
  [[nodiscard]] FactorTable factors(Side side, std::span<const RowIndex> rows) const override {
    return model_->factors(side, rows);
  }
  void for_each_segment(const std::function<void(const Segment&)>& visit) const override {
    model_->for_each_segment(visit);
  }
  void check_files(bool only_failed) const override { model_->check_files(only_failed); }
  [[nodiscard]] bool copies_subset_factors(std::size_t items) const noexcept override {
    return model_->copies_subset_factors(items);
  }
  [[nodiscard]] bool is_prepared() const noexcept override { return model_->is_prepared(); }
  [[nodiscard]] const Candidates& unadjusted_part() const override { return model_->unadjusted_part(); }
  [[nodiscard]] const FoldIn& fold_in(Backend& backend) const override { return model_->fold_in(backend); }
  [[nodiscard]] const std::vector<double>& gram(Backend& backend) const override { return model_->gram(backend); }
  [[nodiscard]] const Model& model_with_histories() const override { return model_->model_with_histories(); }

 private:
  std::shared_ptr<const View> model_;
  Catalog catalog_;
};

/// Throws if the smallest readable piece of a factor matrix is unusually large and exceeds the cache. A model in format
/// 1 has a single checksum for each matrix, so it cannot be read in smaller pieces.
void require_small_pieces(const ModelReader& reader, std::uint64_t cache_bytes) {
  constexpr RowIndex kUsualPiece = 1024;
  for (const Side side : {Side::kUsers, Side::kItems}) {
    const TableShape piece{reader.piece_rows(side), reader.shape(side).rank, reader.shape(side).biases};
    if (piece.rows <= kUsualPiece || FactorTable::bytes(piece) <= cache_bytes) continue;
    throw Error(ErrorCode::kBadInput,
                "the cache is too small for a model in format 1, which cannot be loaded in parts; raise --cache or "
                "retrain the model",
                "--cache");
  }
}

}  // namespace

std::shared_ptr<const View> view_of_model(const std::shared_ptr<const ModelReader>& files, std::uint64_t cache_bytes,
                                          CacheCounts& counts, const ListRules& rules, const Log& log) {
  const ModelReader& reader = *files;
  const TableShape users = reader.shape(Side::kUsers);
  const TableShape items = reader.shape(Side::kItems);
  const std::uint64_t whole = FactorTable::bytes(users) + Segment::bytes(items);
  const bool is_paged = cache_bytes > 0 && cache_bytes < whole;
  require_memory((is_paged ? cache_bytes : whole) + reader.seen_bytes(rules.seen_part()), {}, "serving the model",
                 is_paged ? "lower --cache" : "use --cache to keep only a part of it in memory");
  Model model = reader.without_factors();
  reader.read_training_data(rules.seen_part(), model);
  auto catalog = std::make_shared<const Catalog>(std::move(model), items.rank);
  if (is_paged) {
    require_small_pieces(reader, cache_bytes);
    if (rules.overlap < 1.0)
      log.warn("the lists are exact, because approximate search needs all factors in memory; raise --cache");
    return std::make_shared<const PagedView>(std::move(catalog), files, cache_bytes, counts);
  }
  auto view = std::make_shared<InMemoryView>(std::move(catalog), reader.rows(Side::kUsers, {0, users.rows}),
                                             reader.rows(Side::kItems, {0, items.rows}), files);
  ThreadPool pool(rules.threads);
  view->prepare(rules.overlap, pool, log);
  (void)view->fold_in(*make_cpu_backend(pool));
  return view;
}

std::shared_ptr<const View> make_filtered_view(std::shared_ptr<const View> model, const ListRules& rules,
                                               const Log& log, const Catalog* before) {
  return std::make_shared<const FilteredView>(std::move(model), rules, log, before);
}

std::shared_ptr<const View> view_of_snapshot(const Snapshot& snapshot, std::shared_ptr<const Catalog> catalog) {
  const TableShape user_shape = catalog->shape(catalog->ids(Side::kUsers).size());
  const TableShape item_shape = catalog->shape(catalog->ids(Side::kItems).size());
  require_memory(FactorTable::bytes(user_shape) + Segment::bytes(item_shape), {}, "serving the checkpoint", "");
  FactorTable users(user_shape);
  FactorTable items(item_shape);
  std::vector<SnapshotTarget> targets;
  for (const auto& [name, table] : {std::pair<std::string, FactorTable*>("users", &users), {"items", &items}}) {
    targets.push_back({{name, table->rows(), table->rank()}, table->data(), table->stride()});
    if (table->shape().biases) targets.push_back({{name + ".biases", table->rows(), 1}, table->biases().data(), 1});
  }
  ThreadPool alone(1);
  load_snapshot(snapshot, targets, alone);
  return std::make_shared<const InMemoryView>(std::move(catalog), std::move(users), std::move(items));
}

}  // namespace concerto::serve
