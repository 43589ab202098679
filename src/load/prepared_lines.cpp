// Reads the raw interactions (lines) of a prepared directory, for a run that builds its own matrices from them.
#include <algorithm>
#include <memory>
#include <tuple>

#include "data/build/lines.hpp"
#include "data/build/repeats.hpp"
#include "data/partition.hpp"
#include "data/prepared/stored_lines.hpp"
#include "load/prepared_source.hpp"
#include "table/text/times.hpp"

namespace concerto {
namespace {

constexpr EntryIndex kLinesOfBatch = EntryIndex{1} << 16U;

/// Drops the lines and columns that a run with these `options` would not have read from the original file. Returns true
/// if lines may have been dropped.
bool keep_wanted_lines(const PreparedSource& source, const ReadOptions& options, RawRatings& raw) {
  const DataRecord& record = source.record;
  const bool skips_undated = record.has_undated_lines && options.keep_times && !options.may_lack_times;
  const bool skips_unrated = record.has_missing_values && !options.may_lack_values;
  if (skips_undated || skips_unrated) {
    std::vector<Part> parts(raw.size(), Part::kTrain);
    for (std::size_t line = 0; line < parts.size(); ++line) {
      if ((skips_undated && data::is_missing_time(raw.times[line])) ||
          (skips_unrated && raw.values[line] == prepared::kMissingValue))
        parts[line] = Part::kDropped;
    }
    keep_training_part(raw, parts);
  }
  if (!options.keep_times) raw.times = std::vector<std::int64_t>();
  if (!record.use_values && !record.settings.min_value && !record.settings.max_value &&
      source.files->header().merging.events.empty())
    raw.values = std::vector<float>();
  return skips_undated || skips_unrated;
}

void set_source_metadata(const PreparedSource& source, bool only_training, RawRatings& raw) {
  const DataRecord& record = source.record;
  raw.format = record.format;
  raw.read_as = record.read_as;
  // If a matrix file was prepared with `ids = "labels"`, its ids are the file's own numbers, which may exceed its
  // shape. The shape is then left unset.
  if (source.has_record && !only_training && !(record.is_lossless() && record.settings.ids == "labels"))
    std::tie(raw.shape_users, raw.shape_items) = std::pair(record.shape_users, record.shape_items);
}

builder::StoredSource matrix_shard_source(const std::shared_ptr<const PreparedDirectory>& files, data::Share share) {
  const auto matrix = std::make_shared<const PreparedDirectory::Matrix>(files->by_user());
  const RowLengths lengths = matrix->lengths;
  const std::vector<RowRange> all = cut_batches(lengths.rows, 1 + lengths.entries() / lengths.rows, kLinesOfBatch);
  const std::vector<RowRange> batches(all.data() + share.begin(all.size()), all.data() + share.end(all.size()));
  const RowRange own = batches.empty() ? RowRange{} : RowRange{batches.front().begin, batches.back().end};
  const auto lines = std::make_shared<const prepared::LinesOfRows>(*files, lengths, own);
  const auto for_each_batch = [=](const builder::StoredSource::VisitBatch& visit) {
    for (const RowRange rows : batches) {
      const EntryTimes times = files->header().has_times ? files->times(*matrix, rows) : EntryTimes();
      visit(lines->read(rows.begin, files->local_rows(*matrix, std::span(&rows, 1), true).view(), times));
    }
  };
  return {lines->about(), for_each_batch, std::bind_front(&prepared::LinesOfRows::for_each_label, lines)};
}

builder::StoredSource lines_shard_source(const PreparedDirectory& files, data::Share share) {
  const auto lines = std::make_shared<const prepared::StoredLines>(files.blocks(prepared::kSourceLines), 0,
                                                                   files.path(prepared::kSourceLines));
  const auto for_each_batch = [=](const builder::StoredSource::VisitBatch& visit) {
    const EntryIndex end = share.end(lines->size());
    for (EntryIndex begin = share.begin(lines->size()); begin < end; begin += kLinesOfBatch)
      visit(lines->read(begin, std::min(end, begin + kLinesOfBatch)));
  };
  return {lines->read(0, 0), for_each_batch, std::bind_front(&prepared::StoredLines::for_each_label, lines)};
}

}  // namespace

RawRatings PreparedSource::raw_interactions(const ReadOptions& options, bool only_training) const {
  RawRatings raw = only_training || record.is_lossless() ? prepared::training_lines(*files)
                                                         : prepared::read_lines(*files, prepared::kSourceLines);
  ThreadPool alone(1);
  if (keep_wanted_lines(*this, options, raw)) drop_unused_labels(raw, alone);
  set_source_metadata(*this, only_training, raw);
  return raw;
}

builder::StoredSource PreparedSource::worker_shard(const ReadOptions& options, data::Share share) const {
  builder::StoredSource own =
      record.is_lossless() ? matrix_shard_source(files, share) : lines_shard_source(*files, share);
  set_source_metadata(*this, false, own.metadata);
  own.for_each_batch = [this, options, all = own.for_each_batch](const builder::StoredSource::VisitBatch& visit) {
    all([&](RawRatings batch) {
      keep_wanted_lines(*this, options, batch);
      visit(std::move(batch));
    });
  };
  return own;
}

}  // namespace concerto
