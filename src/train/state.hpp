// The complete state of training at the end of an epoch, from which a single process or any number of workers can
// resume. It omits the ownership of rows, and anything that follows from the data, the options and the epoch number. It
// is independent of any file format.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>
#include <span>
#include <stop_token>
#include <string>
#include <string_view>
#include <vector>

#include "concerto/base/ids.hpp"
#include "concerto/model/factors.hpp"

#include "train/trainer.hpp"

namespace concerto {

/// The progress and history of a run. It is the same on all workers, except for the epochs' timings.
struct TrainingCourse {
  std::uint32_t epoch = 0;       ///< The number of completed epochs.
  std::uint32_t best_epoch = 0;  ///< Equals `epoch` unless early stopping is enabled.
  double best_score = 0.0;       ///< The early stopping metric of the best epoch.
  std::optional<double> last_loss;
  /// True if the loss rose in the last epoch, which disables `TrainOptions::momentum` in the next.
  bool loss_rose = false;
  bool is_unsettled = false;  ///< True if the users of the best epoch must be solved once more before they are final.
  std::vector<EpochRecord> epochs;
};

/// Serializes `course` losslessly, in about 100 bytes per epoch.
[[nodiscard]] std::string encode_course(const TrainingCourse& course);
/// Parses the output of `encode_course`. Returns nullopt if the bytes are malformed or describe no completed epoch.
[[nodiscard]] std::optional<TrainingCourse> parse_course(std::string_view bytes);

/// A view of per-row values of one side, in host memory. Row r has `width` floats at `data + r * stride`.
struct StateArray {
  /// One of "users", "users.biases", "users.rates", "best.users" and "best.users.biases", or the same with "items".
  std::string name;
  Side side = Side::kUsers;
  RowIndex rows = 0;
  std::uint32_t width = 0;
  float* data = nullptr;
  std::size_t stride = 0;
};

/// Appends views of the arrays of one side to `to`. `rates` and `best` may be empty.
void append_arrays(Side side, FactorTable& factors, std::span<float> rates, FactorTable& best,
                   std::vector<StateArray>& to);

struct TableState {
  FactorTable factors;
  std::vector<float> rates;  ///< For SGD, the accumulator of each row's adaptive learning rate.
  FactorTable best;          ///< The factors of the best epoch. Empty unless that is an earlier epoch.
};

struct TrainingState {
  /// Allocates zeroed arrays of the right shapes for this data and these options. Fill them through `arrays`.
  /// The matrices of a side that `is_partial` hold no rows yet.
  TrainingState(TrainingCourse its_course, const Dataset& data, const TrainOptions& options,
                std::array<bool, 2> is_partial = {});
  [[nodiscard]] std::vector<StateArray> arrays();
  [[nodiscard]] TableState& of(Side side) noexcept { return side == Side::kUsers ? users : items; }

  TrainingCourse course;
  TableState users;
  TableState items;
};

/// Returns the newest checkpoint if one can be read, with only the given rows of one side.
using ReadState = std::function<std::optional<TrainingState>(Side side, std::span<const RowRange> rows)>;

/// A view of the state of a running training, with the arrays in the order of `TrainingState::arrays`. It is valid only
/// during the call that receives it, so the receiver must copy what it needs.
struct StateView {
  const TrainingCourse& course;
  std::vector<StateArray> arrays;
  std::array<bool, 2> is_apart{};  ///< By side: whether only the rows that this worker owns are valid.
};

/// One worker's vote on taking a checkpoint. All workers pass their state to `StateTaker::take` if any worker sets
/// `is_due` and none sets `is_busy`. They also do so when training is stopped.
struct StateWish {
  bool is_due = false;
  bool is_busy = false;
};

/// Receives the training state, for example to write checkpoints. Its methods are called on the training thread.
class StateTaker {
 public:
  virtual ~StateTaker() = default;
  [[nodiscard]] virtual StateWish wish(std::uint32_t epoch) = 0;
  /// Receives the state at the end of an epoch. After a stop request, it may receive the same epoch a second time.
  virtual void take(const StateView& state) = 0;
};

/// Connects a run to earlier and later runs, through a state to resume from and a receiver for new states.
struct Continuity {
  /// The state to resume from. The data and options must be the same, except that there may be more epochs.
  std::optional<TrainingState> from;
  StateTaker* taker = nullptr;  ///< Must outlive the training run.
};

/// Trains like `train` in trainer.hpp, with support for checkpoints. On deterministic backends, a resumed run is
/// bit-identical to one that was never interrupted. The result includes the records of the earlier epochs.
[[nodiscard]] TrainResult train(Backend& backend, const Dataset& data, const HeldOut* test, const HeldOut* validation,
                                const TrainOptions& options, const std::optional<WarmStart>& warm_start,
                                const TrainObserver& observer, const std::stop_token& stop, Continuity continuity);

}  // namespace concerto
