// Chooses unset hyperparameters from the shape of the data. fit.hpp explains the approach.
#include "config/fit.hpp"

#include <algorithm>
#include <array>
#include <cmath>
#include <string_view>

#include <fmt/format.h>

#include "config/checks.hpp"
#include "config/losses.hpp"
#include "config/values.hpp"
#include "keys/keys.hpp"

namespace concerto {
namespace config {
namespace {

/// Each of these keys selects plain conjugate gradient, unless solver.inner is set.
constexpr std::array<std::string_view, 4> kPlainCgKeys{"solver.cg_steps", "solver.cg_tolerance", "solver.momentum",
                                                       "solver.accelerate"};

/// Unless solver.kind is set, each of these keys implies a solver that solves whole rows, such as ALS, rather than SGD.
constexpr std::array<std::string_view, 7> kRowSolverKeys{
    "solver.inner",        "solver.cg_steps",        "solver.slice",       "solver.momentum",
    "solver.cg_tolerance", "replication.collective", "replication.rounds",
};

}  // namespace

bool must_be_saved(std::string_view key, const Config& config) {
  if (key == "model.objective") return !config.data.events.empty();
  if (key == "model.values") return !config.data.events.empty() && config.model.objective == "implicit";
  if (key == "replication.level") return config.replication.control == "sentinel";
  return config.model.loss == "softmax" && (key == "solver.epochs" || key == "model.popularity") &&
         std::ranges::count(config.unnamed, key) == 0;
}

void record_unset_keys(Config& config, const Places& places) {
  const auto is_named = [&](std::string_view key) { return places.contains(key); };
  if (!is_named("model.rank")) config.unnamed.emplace_back("model.rank");
  const bool is_fixed = is_named("model.regularization") && config.model.defaults == "fixed";
  for (const Key& key : default_keys()) {
    if (!key.is_fitted || is_named(key.name)) continue;
    const bool is_open = !is_fixed || std::ranges::count(keys_unsupported_by("squared"), key.name) > 0;
    const bool is_foreign = std::ranges::count(keys_unsupported_by(config.model.loss), key.name) > 0;
    if (is_open && !is_foreign) config.unnamed.emplace_back(key.name);
  }
  if (std::ranges::any_of(kPlainCgKeys, is_named)) std::erase(config.unnamed, "solver.inner");
  if (is_fixed || config.model.objective != "explicit") return;
  if (!is_named("model.biases")) config.model.biases = !config.model.nonnegative;
  const bool solves_rows = config.solver.accelerate || std::ranges::any_of(kRowSolverKeys, is_named);
  if (!is_named("solver.kind") && !solves_rows) config.solver.kind = "sgd";
}

}  // namespace config

namespace {

/// Rounds to three significant digits. More would not affect the model, and users copy these values by hand.
double round_to_three_digits(double value) {
  return std::stod(fmt::format("{:.3g}", value));
}

/// Chooses values for the keys in `config.unnamed`, and changes no others.
class HyperparameterChooser {
 public:
  HyperparameterChooser(Config& config, const DataShape& shape)
      : config_(config),
        shape_(shape),
        users_(static_cast<double>(shape.users)),
        items_(static_cast<double>(shape.items)),
        per_user_(static_cast<double>(shape.entries) / users_),
        per_item_(static_cast<double>(shape.entries) / items_) {}

  void choose_for_ratings() {
    const double spread = shape_.value_stddev > 0.0 ? shape_.value_stddev : 1.0;
    const bool is_sgd = config_.solver.kind == "sgd";
    set_if_unset("model.regularization_exponent", config_.model.regularization_exponent, 0.6);
    // SGD stops short of the minimum, which regularizes implicitly, so it needs a smaller penalty.
    const double share = is_sgd ? 0.36 : 0.5;
    set_if_unset("model.regularization", config_.model.regularization,
                 spread * share * noise_spectral_norm() / penalty_multiplier(typical_row_length()));
    if (config_.model.biases) {
      // Biases scale with the values, but factors scale with their square root.
      set_if_unset("model.bias_regularization", config_.model.bias_regularization,
                   *config_.model.regularization / spread);
    }
    set_if_unset("model.init_stddev", config_.model.init_stddev, 0.1 * std::sqrt(spread));
    set_if_unset("solver.epochs", config_.solver.epochs, is_sgd ? 20U : 10U);
    if (!is_sgd || (!is_unset("solver.learning_rate") && config_.model.defaults == "fixed")) return;
    set_if_unset("solver.value_scale", config_.solver.value_scale, spread);
    // Without a mean or biases, the first gradients are large, which lowers SGD's adaptive learning rates for the rest
    // of the training.
    const bool is_plain_nmf = config_.model.nonnegative && !config_.model.center && !config_.model.biases;
    // With few factors, every factor is needed. A higher learning rate lets each one grow from its small initial values
    // before the epochs run out.
    const double rate = std::clamp(0.08 * std::pow(16.0 / config_.model.rank, 0.8), 0.08, 0.2);
    set_if_unset("solver.learning_rate", config_.solver.learning_rate, is_plain_nmf ? 0.25 : rate);
    set_if_unset("solver.decay", config_.solver.decay, 0.1);
  }

  void choose_for_implicit() {
    const double weight = typical_weight();
    if (config_.model.alpha) {
      // Unobserved pairs have weight 1 here, so the penalty grows with the weight of observed pairs. The formula was
      // tuned for weights from 1 to 300.
      const double confidence = std::pow(std::max(1.0, *config_.model.alpha * weight), 0.8);
      set_if_unset("model.regularization", config_.model.regularization,
                   0.6 * confidence * noise_spectral_norm() / penalty_multiplier(typical_row_length()));
      return;
    }
    // Measures how long the rows effectively are. Long rows dominate the noise, so data with a few very popular items
    // is treated like dense data.
    const double length = std::max(
        {typical_row_length() / 70.0, std::sqrt(per_user_ * shape_.item_crowd) / 130.0, per_user_ / items_ / 0.02});
    // The more items a user has, the stronger the evidence that a missing item is unwanted. On large, sparse data, the
    // unobserved pairs together must still outweigh the interactions several times.
    const double side = std::sqrt(users_ * items_);
    const double sparsity = std::clamp(2.0 - 2.0 * length, 0.0, 1.0);
    // On large, sparse data, plain conjugate gradient stops short of the minimum, which regularizes implicitly. The
    // preconditioned variant lacks this effect, so it needs stronger regularization.
    const double stronger =
        config_.solver.inner == "pcg" ? 1.0 + 0.4 * sparsity * std::clamp(side / 15'000.0 - 1.0, 0.0, 1.0) : 1.0;
    const double outweighing = stronger * std::min(10.0, 4.0 * std::pow(side / 15'000.0, 0.8)) * sparsity;
    set_if_unset("model.unobserved_weight", config_.model.unobserved_weight,
                 weight * std::min(1.0, std::max(per_user_ * per_user_ / (8.0 * items_),
                                                 outweighing * typical_row_length() / side)));
    const double of_noise = implicit_penalty_fraction() * noise_spectral_norm();
    const double share = std::min(1.0, std::max(std::pow(length, 1.1), 2.0 * length - 0.6));
    const double penalty = std::min(stronger * std::max(1.1, share * of_noise), of_noise);
    set_if_unset("model.regularization", config_.model.regularization,
                 weight * penalty / penalty_multiplier(typical_row_length() + *config_.model.unobserved_weight * side));
  }

  /// Chooses `solver.inner` and `solver.tolerance`. Preconditioned conjugate gradient is chosen only for implicit
  /// feedback. Ratings have no shared Gram matrix to precondition with, and the faster iteration gives them a higher
  /// test error.
  void choose_inner_solver() {
    constexpr std::uint32_t kMostFactors = 512;  // Inverting the preconditioner takes rank^3 operations.
    SolverConfig& solver = config_.solver;
    if (!can_use_preconditioned_cg()) return;
    if (is_unset("solver.inner") && config_.model.objective == "implicit" && config_.model.rank <= kMostFactors)
      solver.inner = "pcg";
    if (solver.inner == "pcg" && is_unset("solver.epochs")) set_if_unset("solver.tolerance", solver.tolerance, 1e-3);
  }

  void choose_init_stddev() {
    ModelConfig& model = config_.model;
    if (!can_use_preconditioned_cg() || config_.solver.inner != "pcg" || !model.warm_start.empty()) return;
    // ALS corrects an imbalance between the norms of user and item factors only slowly. The imbalance is small if the
    // initial user factors contribute about as much to an item's system as its penalty does.
    const double unobserved = (model.alpha ? 1.0 : *model.unobserved_weight) * users_;
    const double observed = model.alpha.value_or(1.0) * typical_weight() * per_item_;
    const double penalty = *model.regularization * penalty_multiplier(model.alpha ? per_item_ : per_item_ + unobserved);
    set_if_unset("model.init_stddev", model.init_stddev,
                 std::clamp(3.2 * std::sqrt(penalty / (unobserved + observed)), 0.01, 3.0));
  }

  /// Chooses the hyperparameters of the softmax loss. Rows with few interactions overfit at a low temperature, and
  /// users in dense data have broader tastes. A large `model.balance` helps only if there are many users and items.
  void choose_for_softmax() {
    // `tail` is between 0 and 1. It is 1 if a few popular items dominate a long tail of rare ones. The directions of
    // the rare items' factor vectors are then mostly noise.
    const double tail = std::clamp(std::log(shape_.item_crowd / per_item_ / 8.0 + 1e-9) / std::log(4.0), 0.0, 1.0) *
                        std::min(1.0, 20.0 / per_item_);
    set_if_unset("model.popularity", config_.model.popularity, 0.6 + 0.4 * tail);
    set_if_unset(
        "model.temperature", config_.model.temperature,
        std::min(0.3, 0.063 + 0.15 * tail + 0.48 / typical_row_length() + 0.5 * std::sqrt(per_user_ / items_)));
    set_if_unset("model.balance", config_.model.balance,
                 std::clamp(1.08 + 0.03 * std::log(std::min(users_, items_) / 5000.0), 1.05, 1.15));
    set_if_unset("solver.epochs", config_.solver.epochs, 30U);
  }

 private:
  [[nodiscard]] bool can_use_preconditioned_cg() const {
    return config::solver_of(config_).kind == SolverKind::kAls && !config_.model.nonnegative;
  }

  [[nodiscard]] double typical_weight() const {
    const bool has_weights = config_.model.values == "weight" || !config_.model.half_life.empty();
    return has_weights && shape_.value_size > 0.0 ? shape_.value_size : 1.0;
  }

  /// Returns the penalty for implicit feedback as a fraction of `noise_spectral_norm`, the largest singular value
  /// expected from noise. The fraction grows slightly with the ratio of interactions per item to interactions per user.
  [[nodiscard]] double implicit_penalty_fraction() const { return 0.42 * std::pow(per_item_ / per_user_, 0.05); }

  [[nodiscard]] bool is_unset(std::string_view key) const {
    return std::ranges::find(config_.unnamed, key) != config_.unnamed.end();
  }
  template <typename Value>
  void set_if_unset(std::string_view key, Value& place, double value) const {
    if (is_unset(key)) place = round_to_three_digits(value);
  }
  void set_if_unset(std::string_view key, std::uint32_t& place, std::uint32_t value) const {
    if (is_unset(key)) place = value;
  }

  [[nodiscard]] double noise_spectral_norm() const { return std::sqrt(per_user_) + std::sqrt(per_item_); }
  /// Returns the geometric mean of the interactions per user and per item.
  [[nodiscard]] double typical_row_length() const { return std::sqrt(per_user_ * per_item_); }
  /// Returns the multiplier of `model.regularization` for a row with `entries` interactions.
  [[nodiscard]] double penalty_multiplier(double entries) const {
    return std::pow(entries, *config_.model.regularization_exponent);
  }

  Config& config_;
  const DataShape& shape_;
  double users_;
  double items_;
  double per_user_;
  double per_item_;
};

/// Returns the fixed default of `model.regularization`. With an exponent of 1, it is 0.07 for ratings and 0.01 for
/// implicit feedback, which did well on validation sets of two MovieLens sizes. With another exponent, it gives the
/// same penalty for a row of 100 interactions, or of 1,000 for implicit feedback, where unobserved pairs count too.
double default_regularization(bool is_implicit, double exponent) {
  return is_implicit ? 0.01 * std::pow(1000.0, 1.0 - exponent) : 0.07 * std::pow(100.0, 1.0 - exponent);
}

void resolve_squared_loss(ModelConfig& model) {
  const bool is_implicit = model.objective == "implicit";
  if (!model.regularization_exponent) model.regularization_exponent = model.alpha ? 0.0 : 1.0;
  if (!model.regularization) model.regularization = default_regularization(is_implicit, *model.regularization_exponent);
  if (model.biases && !model.bias_regularization) model.bias_regularization = model.regularization;
  if (is_implicit && !model.alpha && !model.unobserved_weight) model.unobserved_weight = 0.1;
  if (is_implicit && model.alpha) model.values = "weight";
}

bool affects_run(std::string_view key, const Config& config) {
  const bool is_implicit = config.model.objective == "implicit";
  if (key == "model.rank" || std::ranges::count(config::keys_unsupported_by(config.model.loss), key) > 0) return false;
  if (key == "solver.kind") return !is_implicit;
  if (key == "model.biases") return !is_implicit;
  if (key == "model.init_stddev") return !is_implicit || config.solver.inner == "pcg";
  if (key == "solver.inner") return is_implicit && config.solver.kind == "als" && !config.model.nonnegative;
  if (key == "solver.tolerance") return config.solver.tolerance > 0.0;
  if (key == "model.bias_regularization") return config.model.biases;
  if (key == "model.unobserved_weight") return is_implicit && !config.model.alpha;
  return supports(config::solver_of(config).kind, key);
}

}  // namespace

Config resolve_defaults(Config config) {
  ModelConfig& model = config.model;
  const bool is_implicit = model.objective == "implicit";
  if (config.data.duplicates.empty()) config.data.duplicates = is_implicit ? "sum" : "last";
  if (model.loss == "softmax") {
    if (!model.temperature) model.temperature = 0.125;
    if (!model.balance) model.balance = 1.2;
  } else {
    resolve_squared_loss(model);
  }
  if (config.evaluate.metrics.empty()) {
    config.evaluate.metrics =
        is_implicit ? std::vector<std::string>{"recall@20", "ndcg@20"} : std::vector<std::string>{"rmse", "mae"};
  }
  if (config.solver.stop_after > 0 && config.solver.stop_metric.empty()) {
    config.solver.stop_metric = config.evaluate.metrics.front();
  }
  return config;
}

Config fit_to_data(Config config, const DataShape& shape) {
  if (config.unnamed.empty() || shape.entries == 0) return config;
  config = resolve_defaults(std::move(config));
  HyperparameterChooser fit(config, shape);
  fit.choose_inner_solver();
  if (config.model.loss == "softmax") {
    fit.choose_for_softmax();
  } else if (config.model.objective == "implicit") {
    fit.choose_for_implicit();
    fit.choose_init_stddev();
  } else {
    fit.choose_for_ratings();
  }
  return config;
}

Config with_loss(Config config, const std::string& loss) {
  config.model.loss = loss;

  for (const std::string_view key : config::keys_unsupported_by(loss)) {
    std::erase(config.named, key);
    std::erase(config.unnamed, key);
    set_value(config::key_of(config, key), value_of(*config::find_key(key)));
  }
  for (const std::string key : {"model.temperature", "model.balance", "model.popularity", "solver.epochs"}) {
    if (loss == "softmax" && std::ranges::count(config.named, key) + std::ranges::count(config.unnamed, key) == 0)
      config.unnamed.push_back(key);
  }
  return resolve_defaults(std::move(config));
}

Config with_earlier_values(Config config, Config earlier) {
  for (const config::Key& key : config::keys_of(earlier)) {
    const Json value = value_of(key);
    if (!key.is_fitted || !value.is_number_float() || key.name == "solver.tolerance") continue;
    if (std::erase(config.unnamed, key.name) > 0) set_value(config::key_of(config, key.name), value);
  }
  return config;
}

std::string describe_unnamed(Config config) {
  std::string text;
  for (const config::Key& key : config::keys_of(config)) {
    if (std::ranges::count(config.unnamed, key.name) == 0 || !affects_run(key.name, config)) continue;
    text += fmt::format("{}{} = {}", text.empty() ? "" : ", ", key.name, config::toml_text(value_of(key)));
  }
  return text;
}

}  // namespace concerto
