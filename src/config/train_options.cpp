// From the configuration to what training takes (see train_options.hpp).
#include "config/train_options.hpp"

#include <algorithm>
#include <string>

#include "config/parsing/condition.hpp"
#include "train/solvers/row_solver.hpp"
#include "train/solvers/support.hpp"

namespace concerto {
namespace {

/// `model` with its defaults filled in.
Objective make_objective(const ModelConfig& model) {
  Objective objective;
  if (model.loss == "softmax") {
    objective.kind = ObjectiveKind::kImplicitSoftmax;
    objective.regularization = objective.bias_regularization = objective.unobserved_weight = 0.0;
    objective.temperature = *model.temperature;
    objective.balance = *model.balance;
    objective.popularity = model.popularity;
    return objective;
  }
  if (model.objective == "implicit") {
    objective.kind = model.alpha ? ObjectiveKind::kImplicitAlpha : ObjectiveKind::kImplicitUnobserved;
  }
  objective.regularization = *model.regularization;
  objective.regularization_exponent = *model.regularization_exponent;
  objective.biases = model.biases;
  objective.bias_regularization = model.bias_regularization.value_or(objective.regularization);
  objective.unobserved_weight = model.unobserved_weight.value_or(objective.unobserved_weight);
  objective.alpha = model.alpha.value_or(objective.alpha);
  objective.confidence = model.confidence == "product" ? Confidence::kProduct : Confidence::kOnePlus;
  return objective;
}

}  // namespace

std::vector<Metric> parse_metrics(const std::vector<std::string>& names, bool is_implicit) {
  std::vector<Metric> metrics;
  metrics.reserve(names.size());
  for (const std::string& name : names) metrics.push_back(parse_metric(name));
  if (!metrics.empty()) return metrics;
  if (is_implicit) return {parse_metric("recall@20"), parse_metric("ndcg@20")};
  return {parse_metric("rmse"), parse_metric("mae")};
}

TrainOptions train_options(const Config& given) {
  const Config config = resolve_defaults(given);
  TrainOptions options;
  options.objective = make_objective(config.model);
  options.rank = config.model.rank;
  options.seed = config.model.seed;
  options.init_stddev = config.model.init_stddev;
  options.nonnegative = config.model.nonnegative;
  options.solver = solver_named(config.model.loss, config.solver.kind).kind;
  options.negatives = config.solver.negatives;
  options.is_warm = !config.model.warm_start.empty();
  options.inner = config.solver.inner == "cholesky" ? InnerSolver::kCholesky : InnerSolver::kCg;
  options.feature_regularization = config.model.feature_regularization;
  options.feature_strength = config.model.feature_strength;
  options.center = config.model.center;
  options.objective.nonnegative = options.nonnegative && options.solver == SolverKind::kAls;
  if (options.objective.nonnegative) options.inner = InnerSolver::kCholesky;
  options.cg_steps = config.solver.cg_steps;
  options.cg_tolerance = config.solver.cg_tolerance;
  options.accelerate = config.solver.accelerate;
  options.preconditions = config.solver.inner == "pcg" && options.solver == SolverKind::kAls && !options.nonnegative;
  if (options.preconditions) {
    options.cg_steps = 2;
    const bool is_turned_off = !config.solver.accelerate && std::ranges::count(config.named, "solver.accelerate") > 0;
    options.accelerate = !is_turned_off && config.solver.momentum == 0.0;
  }
  options.tolerance = supports(options.solver, "solver.tolerance") ? config.solver.tolerance : 0.0;
  options.threads = config.compute.threads;
  options.slice = config.solver.slice;
  options.momentum = config.solver.momentum;
  options.epochs = config.solver.epochs;
  options.learning_rate = config.solver.learning_rate;
  options.decay = config.solver.decay;
  options.value_scale = config.solver.value_scale;
  options.stop_after = config.solver.stop_after;
  options.metrics = parse_metrics(config.evaluate.metrics, options.objective.is_implicit());
  for (const std::string& text : config.output.publish_if) {  // what a condition is about is measured too
    const Condition condition = parse_condition(text);
    const bool is_measured =
        std::ranges::find(options.metrics, condition.metric, &Metric::name) != options.metrics.end();
    if (!condition.is_of_size() && !is_measured) options.metrics.push_back(parse_metric(condition.metric));
  }
  options.evaluate_every = config.evaluate.every;
  options.sampled_users = config.evaluate.sampled_users;
  options.clip_to_range = config.evaluate.clip == "range";
  if (options.stop_after > 0 && !config.solver.stop_metric.empty()) {
    options.stop_metric = parse_metric(config.solver.stop_metric);
  }
  const auto complete = [&config](Metric& metric) {
    metric.includes_seen = config.model.repeats;
    metric.includes_shown = EventWeights(config.data.events).shows_some();
    metric.sampled_users = config.evaluate.final_users;
  };
  std::ranges::for_each(options.metrics, complete);
  if (options.stop_metric) complete(*options.stop_metric);
  return options;
}

TrainOptions trial_options(const Config& config) {
  TrainOptions options = train_options(config);
  options.evaluate_every = 0;
  options.stop_after = 0;
  options.stop_metric.reset();
  options.is_warm = false;
  return options;
}

MemoryShape memory_shape(const TrainOptions& options) {
  MemoryShape shape;
  shape.rank = options.rank;
  shape.biases = options.objective.biases;
  shape.is_implicit = options.objective.needs_gram();
  shape.negatives = options.negatives;
  shape.slice = options.slice;
  shape.sums_systems = options.objective.nonnegative;  // A GPU solves such rows from their summed systems.
  shape.solver = make_row_solver(options)->kernel();
  return shape;
}

MemoryShape memory_shape(const TrainOptions& options, const Dataset& data, unsigned threads) {
  MemoryShape shape = memory_shape(options);
  shape.users = data.lengths(Side::kUsers).rows;
  shape.items = data.lengths(Side::kItems).rows;
  shape.entries = data.entries();
  shape.values = data.has_values();
  shape.threads = threads;
  return shape;
}

}  // namespace concerto
