// Splits the writing of a model's files among workers. The result is bit-identical to what model_writer.cpp writes.
#include "model/file_write_plan.hpp"

#include <algorithm>
#include <string>
#include <utility>

#include "data/input_lines.hpp"
#include "data/partition.hpp"
#include "model/adjustments.hpp"
#include "model/model_files.hpp"

namespace concerto::model {
namespace {

class FileWritePlanner {
 public:
  FileWritePlanner(data::Team team, std::uint64_t task_bytes) : team_(std::move(team)), task_bytes_(task_bytes) {}

  /// Adds the file for the factors or the biases of a factor matrix. With `has_chunks`, each chunk of rows gets its own
  /// checksum. The first worker's `head` precedes the rows.
  void add_table(std::string_view name, const TableShape& shape, std::span<const RowRange> rows, const RowReader& read,
                 bool of_biases, bool has_chunks, const std::vector<std::byte>& head = {}) {
    const std::uint64_t row_bytes = (of_biases ? 1 : shape.rank) * sizeof(float);
    const std::uint64_t first = head.empty() ? 0 : team_.gather(head.size()).front();
    FileWritePlan& file = add(name, first + shape.rows * row_bytes);
    if (team_.index() == 0) file.tasks.emplace_back([head](const FileWritePlan::Write& write) { write(0, head); });
    if (has_chunks) file.record.piece_bytes = chunk_rows(shape.rows) * row_bytes;
    for (const RowRange bounds : cut_batches(shape.rows, shape.rank * sizeof(float), task_bytes_)) {
      for (const RowRange batch : rows_within(rows, bounds)) {
        file.tasks.emplace_back([=](const FileWritePlan::Write& write) {
          const FactorTable table = read(batch);
          for (RowIndex row = 0; row < table.rows(); ++row) {
            const std::span<const float> values = of_biases ? table.biases().subspan(row, 1) : table.row(row);
            require_finite(values, of_biases ? "the biases" : "the factors", name);
            write(first + (batch.begin + row) * row_bytes, std::as_bytes(values));
          }
        });
      }
    }
  }

  /// Adds the files for the offsets and columns of a sparse matrix with `all_rows` rows. `own` holds this worker's
  /// `rows`. Returns the positions of these rows in the whole matrix.
  std::vector<data::OwnedRowRange> add_matrix(const MatrixNames& names, const CompressedRows& own,
                                              std::span<const RowRange> rows, RowIndex all_rows) {
    std::vector<data::OwnedRowRange> runs = data::locate_owned_rows(rows, own, team_);
    FileWritePlan& file = add(names.offsets, (std::uint64_t{all_rows} + 1) * sizeof(EntryIndex));
    for (const data::OwnedRowRange& run : runs) {
      for (const RowRange batch : cut_batches(run.rows.size(), sizeof(EntryIndex), task_bytes_)) {
        file.tasks.emplace_back([=](const FileWritePlan::Write& write) {
          const bool is_last = run.rows.begin + batch.end == all_rows;
          const auto local = own.offsets.subspan(run.local.begin + batch.begin, batch.size() + (is_last ? 1 : 0));
          std::vector<EntryIndex> offsets(local.begin(), local.end());
          for (EntryIndex& offset : offsets) offset += run.first - own.offsets[run.local.begin];
          write(std::uint64_t{run.rows.begin + batch.begin} * sizeof(EntryIndex), std::as_bytes(std::span(offsets)));
        });
      }
    }
    add_numbers(names.items, own, runs, own.columns);
    return runs;
  }

  /// Adds a file with one number for each interaction of a sparse matrix, unless no worker has any numbers.
  template <class Number>
  void add_numbers(std::string_view name, const RowLengths& own, std::span<const data::OwnedRowRange> runs,
                   std::span<const Number> numbers) {
    const std::uint64_t bytes = team_.sum(numbers.size_bytes());
    if (bytes == 0) return;
    FileWritePlan& file = add(name, bytes);
    for (const data::OwnedRowRange& run : runs) {
      const auto all = std::as_bytes(numbers.first(own.offsets[run.local.end]).subspan(own.offsets[run.local.begin]));
      for (std::uint64_t at = 0; at < all.size(); at += task_bytes_) {
        const auto some = all.subspan(at, std::min(task_bytes_, all.size() - at));
        file.tasks.emplace_back([some, offset = run.first * sizeof(Number) + at](const FileWritePlan::Write& write) {
          write(offset, some);
        });
      }
    }
  }

  std::vector<FileWritePlan> files;

 private:
  FileWritePlan& add(std::string_view name, std::uint64_t bytes) {
    return files.emplace_back(FileWritePlan{{std::string(name), bytes, checksum_piece_bytes(bytes), {}}, {}});
  }

  data::Team team_;
  std::uint64_t task_bytes_;
};

RowReader reader_of_table(const FactorTable& table) {
  return [&table](RowRange rows) {
    FactorTable some = FactorTable::for_overwrite({rows.size(), table.rank(), table.shape().biases});
    some.copy_rows(table, rows, 0);
    return some;
  };
}

void add_seen_files(const Model& model, const data::OwnUsers& own, FileWritePlanner& lister) {
  const RowIndex users = model.users.rows();
  std::vector<RowRange> rows = own.rows(users);
  const CompressedRows& trained = model.seen->trained.rows;
  const std::vector<data::OwnedRowRange> runs = lister.add_matrix(kSeenTrained, trained, rows, users);
  lister.add_numbers(kSeenValues, trained, runs, trained.values);
  lister.add_numbers(kSeenTimes, trained, runs, *adjustments_of(model).seconds);
  lister.add_numbers(kOwnCounts, trained, runs, adjustments_of(model).own_counts.rows.values);
  if (const std::shared_ptr<const InputLines>& input = model.seen->lines) {
    const CompressedRows& lines = input->by_user.rows;
    const std::vector<data::OwnedRowRange> runs_of_lines = lister.add_matrix(kLines, lines, rows, users);
    lister.add_numbers(kLineValues, lines, runs_of_lines, lines.values);
    lister.add_numbers(kLineTimes, lines, runs_of_lines, input->times);
  }
  const UserItems& untrained = model.seen->untrained;
  if (untrained.items.offsets.empty()) return;
  const RowIndex others = own.team.max(untrained.other_users.size());
  if (untrained.other_users.size() > 0) rows.push_back({users, users + others});
  (void)lister.add_matrix(kSeenUntrained, untrained.items.view(), rows, users + others);
}

}  // namespace

std::vector<FileWritePlan> plan_file_writes(const Model& model, bool keeps_seen, const data::OwnUsers& own,
                                            std::span<const RowRange> items, std::uint64_t task_bytes) {
  FileWritePlanner lister(own.team, task_bytes);
  const std::vector<RowRange> users = own.rows(model.users.rows());
  for (const Side side : {Side::kUsers, Side::kItems}) {
    const FactorTable& table = side == Side::kUsers ? model.users : model.items;
    const RowReader read = model.reader_of(side) ? model.reader_of(side) : reader_of_table(table);
    const std::span<const RowRange> rows = side == Side::kUsers ? users : items;
    lister.add_table(names_of(side).factors, table.shape(), rows, read, false, true);
    if (table.shape().biases) lister.add_table(names_of(side).biases, table.shape(), rows, read, true, true);
  }
  if (const RowReader& read = adjustments_of(model).trained_users)
    lister.add_table(kTrainedUsers, model.users.shape(), users, read, false, false);
  if (const std::shared_ptr<const FactorTable>& trained = adjustments_of(model).trained_items) {
    lister.add_table(kAdjustments, trained->shape(), items, reader_of_table(*trained), false, false,
                     encode_adjustments(*model.adjustments));
  }
  if (model.seen && keeps_seen) add_seen_files(model, own, lister);
  return std::move(lister.files);
}

}  // namespace concerto::model
