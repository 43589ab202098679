// Predicts training memory from the matrix shapes and from the extra copies that the configuration requires.
#include "run/training_memory.hpp"

#include <algorithm>

#include <fmt/format.h>

#include "concerto/model/model.hpp"

#include "config/parsing/condition.hpp"
#include "config/train_options.hpp"
#include "machine/machine.hpp"
#include "machine/memory.hpp"
#include "model/manifest.hpp"
#include "train/features/row_priors.hpp"
#include "train/spread_rows.hpp"

namespace concerto {
namespace {

constexpr std::uint64_t kBatchBytes = std::uint64_t{8} << 20U;

bool needs_previous_metrics(const std::string& text) {
  const Condition condition = parse_condition(text);
  return condition.reference == Condition::Reference::kPrevious && !condition.is_of_size();
}

std::uint64_t base_training_bytes(const Config& config, MemoryShape shape, std::string_view backend) {
  shape.gathers_bf16 = gathers_bf16_on_cpu(config.compute);
  // Early stopping also keeps the best epoch. A checkpoint copies all kept factors while it is written.
  const unsigned kept = config.solver.stop_after > 0 ? 2 : 1;
  const unsigned copies = kept * (config.output.snapshots.empty() ? 1 : 2) + (config.solver.refit ? 1 : 0);
  const std::uint64_t users = FactorTable::bytes({shape.users, shape.rank, shape.biases});
  const std::uint64_t items = FactorTable::bytes({shape.items, shape.rank, shape.biases});
  const std::uint64_t warm = predict_warm_start_bytes(config, shape, 1);
  // `model.recency` needs a copy of the unadjusted factors, and the timestamp of each interaction in seconds.
  const std::uint64_t recency = config.model.recency > 0.0 ? users + items + shape.entries * sizeof(double) : 0;
  const std::uint64_t own_counts = config.model.repeats ? 2 * shape.entries * sizeof(float) : 0;
  const std::uint64_t bytes = predict_training_bytes(shape, copies, backend) + warm + recency + own_counts;
  const bool keeps_first_data = config.solver.refit && (config.output.keep_seen || !config.output.publish_if.empty());
  return keeps_first_data ? bytes + shape.entries * (shape.values ? 8 : 4) : bytes;
}

/// Returns true if a distributed job could partition the users, so that each worker needs less memory.
bool benefits_from_partitioning(const Config& config, const MemoryShape& shape) {
  const bool can_partition =
      config.solver.kind == "sgd" || (config.solver.kind == "als" && !config.compute.deterministic);
  return can_partition && shape.users > shape.items;
}

}  // namespace

PreviousModelSizes::PreviousModelSizes(const TableShape& previous, RowIndex users, EntryIndex entries,
                                       std::size_t workers)
    // Besides its factors, each user needs offsets and row numbers. Each interaction is held twice, in the row
    // numbering of the new model and in that of the previous one.
    : user_bytes(FactorTable::bytes({1, previous.rank, previous.biases}) + 64 + 16 * entries / std::max(users, 1U)),
      // Evaluating a group of users may read the whole previous model, so limit the number of groups to about 32.
      group_bytes(std::max(kBatchBytes, workers * users * user_bytes / 32)) {}

/// One process has the items, and the backend's copy. A worker receives its share, and later batches of all items.
std::uint64_t ComparisonBytes::of_worker(std::size_t workers) const {
  const std::uint64_t all = FactorTable::bytes(items);
  if (workers == 1 || all == 0) return beside_items + 2 * all;
  const TableShape batch{std::min(items.rows, rows_of_fetch(items, workers)), items.rank, items.biases};
  return beside_items + 3 * (all / workers + FactorTable::bytes(batch));
}

ComparisonBytes predict_comparison_bytes(const Config& config, const MemoryShape& shape) {
  const OutputConfig& output = config.output;
  if (std::ranges::none_of(output.publish_if, needs_previous_metrics) || !is_model(output.model)) return {};
  model::Manifest manifest;
  try {
    manifest = load_manifest(output.model);
  } catch (const Error&) {
    return {};  // The error is reported later, when the models are compared.
  }

  const TableShape users{manifest.users, manifest.rank, true};
  const PreviousModelSizes sizes(users, shape.users, shape.entries);
  constexpr std::uint64_t kIdBytes = 64;  // The bytes for one id in both models.
  return {std::min(sizes.group_bytes, shape.users * sizes.user_bytes) + shape.users * sizeof(RowIndex) +
              std::min(kBatchBytes, FactorTable::bytes(users)) + std::min(kBatchBytes, shape.users * kIdBytes) +
              manifest.items * kIdBytes,
          {manifest.items, users.rank, true}};
}

std::uint64_t predict_warm_start_bytes(const Config& config, const MemoryShape& shape, std::size_t workers) {
  if (config.model.warm_start.empty()) return 0;
  // The model has up to three numbers for each item, and each own row is paired with its row in the model.
  const RowIndex rows = std::max(shape.users, shape.items);
  return std::min(kBatchBytes, FactorTable::bytes({rows, shape.rank, shape.biases})) + 3 * sizeof(float) * shape.items +
         2 * sizeof(RowIndex) * rows / workers;
}

std::uint64_t memory_to_request(const std::filesystem::path& prepared, std::uint64_t need_bytes) {
  const std::uint64_t data = predict_loading_bytes(prepared, true, 0);
  return data <= limit_that_fits(resident_bytes(), need_bytes) / 2 ? need_bytes + data : need_bytes;
}

std::uint64_t predict_host_bytes(const Config& config, const MemoryShape& shape, std::string_view backend,
                                 std::uint64_t feature_bytes) {
  return base_training_bytes(config, shape, backend) + predict_comparison_bytes(config, shape).of_worker(1) +
         feature_bytes;
}

void require_training_memory(const Config& config, const TrainOptions& options, const Dataset& train,
                             const TrainingFeatures& features, Engine& engine) {
  const MemoryShape shape = memory_shape(options, train, engine.pool().size());
  const std::uint64_t feature_bytes = features.fitting_bytes(options);
  const std::uint64_t of_priors = priors_device_bytes(options, shape.users, shape.items);
  engine.settle_for(shape,
                    fmt::format("training {} users and {} items with {} interactions at rank {}", shape.users,
                                shape.items, shape.entries, shape.rank),
                    of_priors, {.has_features = of_priors > 0});
  const MemoryBudget budget{.configured_bytes = config.compute.memory_limit_bytes};
  const std::uint64_t left = memory_left(budget);
  const std::uint64_t need = predict_host_bytes(config, shape, engine.backend().name(), feature_bytes);
  if (need <= left) return;
  const std::uint64_t comparison = predict_comparison_bytes(config, shape).of_worker(1);
  const auto need_of = [&](const MemoryShape& one) {
    return base_training_bytes(config, one, engine.backend().name()) + comparison +
           feature_bytes * one.rank / shape.rank;
  };
  const auto need_at = [&](std::uint32_t rank) {
    MemoryShape other = shape;
    other.rank = rank;
    return need_of(other);
  };
  std::uint32_t fitting = shape.rank - 1;
  // Leave a margin of 2%, because the next run may have a little less memory.
  while (fitting > 0 && need_at(fitting) > left - left / 50) --fitting;
  std::string remedy =
      fitting > 0 ? fmt::format("lower model.rank to {}", fitting) : "lower model.rank and use less data,";
  if (!config.model.warm_start.empty()) remedy = "use less data";  // A warm start fixes the rank.
  if (benefits_from_partitioning(config, shape))
    remedy = "share the users among several machines with concerto-launch, or " + remedy;
  if (shape.solver == MemoryShape::Solver::kSgd && !config.model.nonnegative) {
    MemoryShape by_als = shape;  // Unlike SGD, ALS makes no copy of the interactions.
    by_als.solver = MemoryShape::Solver::kCg;
    if (need_of(by_als) <= left - left / 50) remedy = "set solver.kind = \"als\", or " + remedy;
  }
  throw memory_error(train.is_streamed() ? memory_to_request(config.data.train, need) : need, left, budget,
                     fmt::format("training {} users and {} items at rank {}", shape.users, shape.items, shape.rank),
                     remedy);
}

}  // namespace concerto
