// Allocates the arrays of a training state, and serializes its epoch history (see state.hpp).
#include "concerto/train/state.hpp"

#include <utility>

#include "concerto/base/little_endian.hpp"

namespace concerto {
namespace {

constexpr std::uint32_t kCourseFormat = 1;
using NamedScores = std::vector<std::pair<std::string, double>>;

void put_loss(std::string& out, const std::optional<double>& loss) {
  append_numbers(out, static_cast<std::uint8_t>(loss.has_value()));
  if (loss) append_numbers(out, *loss);
}

void put_scores(std::string& out, const NamedScores& scores) {
  append_numbers(out, static_cast<std::uint32_t>(scores.size()));
  for (const auto& [name, value] : scores) {
    append_numbers(out, value, static_cast<std::uint32_t>(name.size()));
    out += name;
  }
}

bool read_course_flag(LittleEndianReader& in) {
  const auto flag = in.number<std::uint8_t>();
  if (flag > 1) in.fail();
  return flag == 1;
}

std::optional<double> read_loss(LittleEndianReader& in) {
  return read_course_flag(in) ? std::optional(in.number<double>()) : std::nullopt;
}

NamedScores read_scores(LittleEndianReader& in) {
  NamedScores scores;
  for (auto left = in.number<std::uint32_t>(); left > 0 && in.ok(); --left) {
    const auto value = in.number<double>();
    scores.emplace_back(in.text(in.number<std::uint32_t>()), value);
  }
  return scores;
}

}  // namespace

std::string encode_course(const TrainingCourse& course) {
  std::string out;
  append_numbers(out, kCourseFormat, course.epoch, course.best_epoch, course.best_score,
                 static_cast<std::uint8_t>(course.loss_rose), static_cast<std::uint8_t>(course.is_unsettled));
  put_loss(out, course.last_loss);
  append_numbers(out, static_cast<std::uint32_t>(course.epochs.size()));
  for (const EpochRecord& record : course.epochs) {
    append_numbers(out, record.epoch, record.seconds, record.eval_seconds, record.ranked_one_in);
    put_loss(out, record.loss);
    put_scores(out, record.test);
    put_scores(out, record.validation);
  }
  return out;
}

std::optional<TrainingCourse> parse_course(std::string_view bytes) {
  LittleEndianReader in(std::as_bytes(std::span(bytes)));
  if (in.number<std::uint32_t>() != kCourseFormat) return std::nullopt;
  TrainingCourse course;
  in.read(course.epoch, course.best_epoch, course.best_score);
  course.loss_rose = read_course_flag(in);
  course.is_unsettled = read_course_flag(in);
  course.last_loss = read_loss(in);
  for (auto left = in.number<std::uint32_t>(); left > 0 && in.ok(); --left) {
    EpochRecord& record = course.epochs.emplace_back();
    in.read(record.epoch, record.seconds, record.eval_seconds, record.ranked_one_in);
    record.loss = read_loss(in);
    record.test = read_scores(in);
    record.validation = read_scores(in);
  }
  if (!in.ok() || !in.rest().empty() || course.best_epoch == 0 || course.best_epoch > course.epoch) return std::nullopt;
  return course;
}

void append_arrays(Side side, FactorTable& factors, std::span<float> rates, FactorTable& best,
                   std::vector<StateArray>& to) {
  const auto append_table = [&](const std::string& name, FactorTable& table) {
    to.push_back({name, side, table.rows(), table.rank(), table.data(), table.stride()});
    if (table.shape().biases) to.push_back({name + ".biases", side, table.rows(), 1, table.biases().data(), 1});
  };
  const std::string whose = side == Side::kUsers ? "users" : "items";
  append_table(whose, factors);
  if (!rates.empty()) to.push_back({whose + ".rates", side, factors.rows(), 1, rates.data(), 1});
  if (best.rows() > 0) append_table("best." + whose, best);
}

TrainingState::TrainingState(TrainingCourse its_course, const Dataset& data, const TrainOptions& options)
    : TrainingState(std::move(its_course), data, options, false) {}

TrainingState::TrainingState(TrainingCourse its_course, const Dataset& data, const TrainOptions& options,
                             bool is_partitioned)
    : TrainingState(std::move(its_course), data, options, is_partitioned, Side::kUsers) {}

TrainingState::TrainingState(TrainingCourse its_course, const Dataset& data, const TrainOptions& options,
                             bool is_partitioned, Side partitioned)
    : course(std::move(its_course)) {
  for (const Side side : {Side::kUsers, Side::kItems}) {
    const TableShape shape{data.lengths(side).rows, options.rank, options.objective.biases};
    const auto make = [&] {
      return is_partitioned && side == partitioned ? FactorTable::partial(shape) : FactorTable(shape);
    };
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
