// Allocates the arrays of a training state, and serializes its epoch history (see state.hpp).
#include "train/state.hpp"

#include <utility>

#include "base/codec/record.hpp"

namespace concerto {
namespace {

constexpr std::uint32_t kCourseFormat = 1;

constexpr auto kCourseCodec = make_codec<TrainingCourse, RecordFormat::kBinary32>([](auto& fields, auto& course) {
  std::uint32_t format = kCourseFormat;
  fields(format, course.epoch, course.best_epoch, course.best_score, course.loss_rose, course.is_unsettled,
         course.last_loss);
  fields.require(format == kCourseFormat && course.best_epoch > 0 && course.best_epoch <= course.epoch);
  fields.each(course.epochs, [&](auto& record) {
    fields(record.epoch, record.seconds, record.eval_seconds, record.ranked_one_in, record.loss);
    for (auto* scores : {&record.test, &record.validation})
      fields.each(*scores, [&](auto& score) { fields(score.second, score.first); });
  });
});

}  // namespace

std::string encode_course(const TrainingCourse& course) {
  return kCourseCodec.encode_text(course);
}

std::optional<TrainingCourse> parse_course(std::string_view bytes) {
  return kCourseCodec.decode(bytes);
}

void append_arrays(Side side, FactorTable& factors, std::span<float> rates, FactorTable& best,
                   std::vector<StateArray>& to) {
  const auto append_table = [&](const std::string& name, FactorTable& table) {
    to.push_back({name, side, table.rows(), table.rank(), table.data(), table.stride()});
    if (table.shape().biases) to.push_back({name + ".biases", side, table.rows(), 1, table.biases().data(), 1});
  };
  const std::string whose = side_name(side);
  append_table(whose, factors);
  if (!rates.empty()) to.push_back({whose + ".rates", side, factors.rows(), 1, rates.data(), 1});
  if (best.rows() > 0) append_table("best." + whose, best);
}

TrainingState::TrainingState(TrainingCourse its_course, const Dataset& data, const TrainOptions& options,
                             std::array<bool, 2> is_partial)
    : course(std::move(its_course)) {
  for (const Side side : {Side::kUsers, Side::kItems}) {
    const TableShape shape{data.lengths(side).rows, options.rank, options.objective.biases};
    const bool is_partitioned = is_partial.at(static_cast<std::size_t>(side));
    const auto make = [&] { return is_partitioned ? FactorTable::partial(shape) : FactorTable(shape); };
    of(side).factors = make();
    if (options.traits().has_row_rates) of(side).rates.resize(shape.rows, is_partitioned ? 1.0F : 0.0F);
    if (course.best_epoch != course.epoch) of(side).best = make();
  }
}

std::vector<StateArray> TrainingState::arrays() {
  std::vector<StateArray> all;
  append_arrays(Side::kUsers, users.factors, users.rates, users.best, all);
  append_arrays(Side::kItems, items.factors, items.rates, items.best, all);
  return all;
}

}  // namespace concerto
