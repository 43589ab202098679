// Shares the previous model among the workers of a team (see previous_model.hpp).
#include "run/baselines/previous_model.hpp"

#include <algorithm>
#include <array>

#include "compute/row_copies.hpp"
#include "load/own_rows.hpp"
#include "load/provenance.hpp"
#include "model/adjustments.hpp"
#include "train/row_store.hpp"

namespace concerto {
namespace {

/// Returns the rows in `to` of some ids of `from`. `ranks` are their ascending positions in the sorted ids of `from`.
/// The row is `kNoRow` if `to` lacks the id or marks it as unused.
std::vector<RowIndex> find_rows_by_position(const IdMap& to, const IdMap& from, std::span<const RowIndex> ranks) {
  std::vector<RowIndex> found;
  from.stream([&](RowRange some) {
    while (found.size() < ranks.size() && ranks[found.size()] < some.end) {
      const auto there = to.find_at(from, ranks[found.size()]);
      found.push_back(there && to.is_used(*there) ? *there : kNoRow);
    }
    to.stream([](RowRange) {});  // Releases the resident pages of `to`.
  });
  return found;
}

/// Sends each worker's question to the first worker, and returns its answer. The first worker handles one question at a
/// time, so that its memory does not grow with the number of workers.
template <class Question, class Answer>
auto query_first_worker(const data::Team& team, const Question& own, const Answer& answer) {
  decltype(answer(own)) result;
  if (team.index() == 0) result = answer(own);
  for (std::size_t member = 1; member < team.size(); ++member) {
    std::vector<data::Message> questions(team.size());
    std::vector<data::Message> answers(team.size());
    if (team.index() == member) append_fields(questions.front(), own);
    questions = team.exchange(std::move(questions));
    if (team.index() == 0) {
      Question question;
      RecordDecoder(questions[member]).read_trusted(question);
      append_fields(answers[member], answer(question));
    }
    answers = team.exchange(std::move(answers));
    if (team.index() == member) RecordDecoder(answers.front()).read_trusted(result);
  }
  return result;
}

/// Returns the row in `to` for each of the `rows` of `from`, or `kNoRow` as in `find_rows_by_position`. Only the first
/// worker needs `to`.
std::vector<RowIndex> map_rows_to_previous(const IdMap& to, const IdMap& from, const LocalRows& rows,
                                           const data::Team& team) {
  std::vector<RowIndex> ranks;
  std::vector<RowIndex> places;
  from.stream([&](RowRange some) {
    for (RowIndex rank = some.begin; rank < some.end; ++rank) {
      const RowIndex place = rows.local(from.row_order()[rank]);
      if (place == kNoRow) continue;
      ranks.push_back(rank);
      places.push_back(place);
    }
  });
  const std::vector<RowIndex> by_rank = query_first_worker(
      team, ranks, [&](const std::vector<RowIndex>& asked) { return find_rows_by_position(to, from, asked); });
  std::vector<RowIndex> found(by_rank.size());
  for (std::size_t k = 0; k < by_rank.size(); ++k) found[places[k]] = by_rank[k];
  return found;
}

bool have_different_id_bases(const IdMap& one, const IdMap& other) {
  return one.kind() == IdKind::kIndex && other.kind() == IdKind::kIndex && one.base() != other.base();
}

}  // namespace

SharedPreviousModel::SharedPreviousModel(const std::filesystem::path& path, const Model& model,
                                         const data::OwnUsers& own)
    : team_(own.team) {
  if (team_.index() == 0) {
    old_ = load_model_lazily(path, SeenPart::kNone);
    if (concerto::was_updated(old_)) old_ = load_model_lazily(path, SeenPart::kPairs);
    facts_ = {concerto::was_updated(old_), old_.seen != nullptr,
              have_different_id_bases(old_.user_ids, model.user_ids) ||
                  have_different_id_bases(old_.item_ids, model.item_ids)};
  }
  if (team_.size() > 1) share_items();
  item_rows_ = map_rows_to_previous(old_.item_ids, model.item_ids, {}, {});
  user_rows_ = map_rows_to_previous(old_.user_ids, model.user_ids, own.numbers, team_);
}

void SharedPreviousModel::share_items() {
  const bool is_first = team_.index() == 0;
  const data::Message description = query_first_worker(team_, is_first, [this](bool) {
    data::Message message;
    append_fields(message, facts_, old_.objective, old_.lowest_value, old_.highest_value, old_.trained_pairs.lowest,
                  old_.users.shape(), old_.items.shape(), old_.item_ids.serialize());
    const Adjustments& adjustments = adjustments_of(old_);
    append_fields(message, adjustments.scores_repeats() ? adjustments.repeats : RepeatSettings(), adjustments.trend,
                  old_.item_counts);
    return message;
  });
  if (!is_first) {
    TableShape users;
    TableShape items;
    std::vector<std::byte> ids;
    Adjustments& adjustments = mutable_adjustments(old_);
    adjustments.own_counts = SharedRows(CompressedMatrix());  // Only the first worker holds the counts.
    RecordDecoder(description)
        .read_trusted(facts_, old_.objective, old_.lowest_value, old_.highest_value, old_.trained_pairs.lowest, users,
                      items, ids, adjustments.repeats, adjustments.trend, old_.item_counts);
    old_.users = FactorTable::partial(users);
    old_.items = FactorTable(items);
    old_.item_ids = IdMap::deserialize(ids, "the ids of the previous model");
  }
  all_reduce_rows(old_.items, team_);
}

FactorTable SharedPreviousModel::users(const std::vector<RowIndex>& rows) const {
  if (team_.size() == 1) return gather_users(old_, rows);
  const std::vector<float> packed = query_first_worker(team_, rows, [this](const std::vector<RowIndex>& asked) {
    std::vector<float> floats(asked.size() * packed_floats(old_.users.shape(), false));
    pack_rows(gather_users(old_, asked), {}, {0, static_cast<RowIndex>(asked.size())}, floats.data());
    return floats;
  });
  FactorTable table({static_cast<RowIndex>(rows.size()), old_.users.rank(), old_.users.shape().biases});
  unpack_rows(packed.data(), {0, table.rows()}, table, {});
  return table;
}

CompressedMatrix SharedPreviousModel::own_counts(const std::vector<RowIndex>& rows) const {
  if (!adjustments_of(old_).scores_repeats()) return {};
  const data::Message answer = query_first_worker(team_, rows, [this](const std::vector<RowIndex>& asked) {
    const CompressedMatrix some = gather_rows(adjustments_of(old_).own_counts.rows, asked);
    data::Message message;
    append_fields(message, some.offsets, some.columns, some.values);
    return message;
  });
  CompressedMatrix counts{static_cast<RowIndex>(rows.size()), old_.items.rows(), {}, {}, {}};
  RecordDecoder(answer).read_trusted(counts.offsets, counts.columns, counts.values);
  return counts;
}

CompressedMatrix SharedPreviousModel::take_trained_pairs(CompressedMatrix& pairs) const {
  using Pairs = std::vector<std::array<RowIndex, 2>>;
  Pairs asked;
  for (RowIndex user = 0; user < pairs.rows; ++user) {
    for (const RowIndex item : pairs.view().row_columns(user)) asked.push_back({user_rows_[user], item_rows_[item]});
  }
  const std::vector<char> is_trained = query_first_worker(team_, asked, [this](const Pairs& question) {
    std::vector<char> flags;
    for (const auto& [user, item] : question)
      flags.push_back(static_cast<char>(user != kNoRow &&
                                        std::ranges::binary_search(old_.seen->trained.rows.row_columns(user), item)));
    return flags;
  });
  const auto select = [&](char wanted) {
    auto flag = is_trained.begin();
    return select_entries(pairs.view(), pairs.column_count,
                          [&](RowIndex, RowIndex item) { return *flag++ == wanted ? item : kNoRow; });
  };
  CompressedMatrix taken = select(1);
  pairs = select(0);
  return taken;
}

}  // namespace concerto
